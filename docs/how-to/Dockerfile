# Build it in a folder with the tarball of effectmq: see container.md.
FROM node:26.15-slim
WORKDIR /opt/effectmq
COPY effectmq-*.tgz ./
RUN npm install --omit=dev ./effectmq-*.tgz && rm effectmq-*.tgz
RUN mkdir /data && chown node:node /data
ENV PATH=/opt/effectmq/node_modules/.bin:$PATH
USER node
VOLUME /data
EXPOSE 1883 8083 9092 5672 9876 9644
HEALTHCHECK --start-period=30m CMD ["node", "-e", "fetch('http://127.0.0.1:9644/health/ready').then((answer) => process.exit(answer.ok ? 0 : 1), () => process.exit(1))"]
ENTRYPOINT ["effectmq"]
CMD ["start", "--data-dir", "/data"]
