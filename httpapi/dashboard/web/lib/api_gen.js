// Code generated from api/openapi.json by scripts/typegen/generate-types.sh. DO NOT EDIT.

export const templateFields = [
    "concurrency",
    "correlation_id",
    "delay",
    "expires_in",
    "fairness_key",
    "fairness_key_from",
    "lease",
    "max_attempts",
    "metadata",
    "on_failure",
    "payload",
    "payload_bytes",
    "placement",
    "priority",
    "queue",
    "rate",
    "requires",
    "retention",
    "retry",
    "secrets",
    "tags",
    "timeout",
    "traceparent",
    "type",
    "unique"
];
