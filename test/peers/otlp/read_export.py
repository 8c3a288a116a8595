"""Reads OTLP/JSON requests, one a line, with OpenTelemetry's own types, and prints their spans. An unknown field is an error."""
import base64
import json
import sys

from google.protobuf.json_format import ParseDict
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status


def with_binary_ids(fields):
    """OTLP/JSON writes ids in hex, where protobuf's JSON has Base64."""
    for name in ("traceId", "spanId", "parentSpanId"):
        if name in fields:
            fields[name] = base64.b64encode(bytes.fromhex(fields[name])).decode()
    return fields


spans = []
for line in sys.stdin:
    request = ParseDict(json.loads(line, object_hook=with_binary_ids), ExportTraceServiceRequest())
    for resource in ExportTraceServiceRequest.FromString(request.SerializeToString()).resource_spans:
        for span in (span for scope in resource.scope_spans for span in scope.spans):
            pairs = [*resource.resource.attributes, *span.attributes]
            spans.append(
                {
                    "name": span.name,
                    "idSizes": [len(span.trace_id), len(span.span_id)],
                    "spanId": span.span_id.hex(),
                    "parentSpanId": span.parent_span_id.hex(),
                    "kind": Span.SpanKind.Name(span.kind),
                    "status": Status.StatusCode.Name(span.status.code),
                    "isOrdered": 0 < span.start_time_unix_nano <= span.end_time_unix_nano,
                    "hasUniqueKeys": len({pair.key for pair in pairs}) == len(pairs),
                    "attributes": {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in pairs},
                }
            )
json.dump(spans, sys.stdout)
