# From the root of a clone: docker build -f services/operator/Dockerfile -t effectmq:0.11.0 .
ARG BASE=node:26.15-slim

FROM $BASE AS build
WORKDIR /src
COPY . .
RUN npm pack --pack-destination /tmp
RUN npm install --prefix /opt/effectmq --omit=dev --no-save /tmp/effectmq-*.tgz \
  && npx esbuild services/operator/dist/main.js --bundle --platform=node --format=esm --outfile=/opt/effectmq/operator.mjs \
    --banner:js='const require = process.getBuiltinModule("node:module").createRequire(import.meta.url);'

FROM $BASE
COPY --from=build /opt/effectmq /opt/effectmq
RUN mkdir /data && chown 1000:1000 /data
ENV PATH=/opt/effectmq/node_modules/.bin:$PATH
# By number, so that Kubernetes can tell that it is not root.
USER 1000:1000
VOLUME /data
EXPOSE 1883 8083 9092 5672 9876 9644
ENTRYPOINT ["effectmq"]
CMD ["start", "--data-dir", "/data"]
