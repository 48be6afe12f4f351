// Code generated from api/openapi.json by scripts/typegen/generate-types.sh. DO NOT EDIT.

import type { AnyID, Duration, Time } from "./scalars.js";

export interface components {
    schemas: {
        BackfillRequest: {
            /** @description Count the ticks without submitting jobs. */
            dryRun?: boolean;
            /**
             * Format: date-time
             * @description The start of the range, inclusive.
             * @example 2027-01-31T08:00:00.000Z
             */
            from: Time;
            /** @description The reason for the backfill. */
            reason?: string;
            /**
             * Format: date-time
             * @description The end of the range, exclusive. The default is now, and it cannot be in the future.
             * @example 2027-01-31T08:00:00.000Z
             */
            to?: Time;
        };
        BatchDefinition: {
            /** @description A human-readable description. */
            description?: string;
            /** @description The initial jobs. If any job is rejected, neither the batch nor its other jobs are created. */
            jobs?: components["schemas"]["Submission"][];
            /** @description Custom key-value pairs. */
            metadata?: {
                [key: string]: string;
            };
            /** @description A job to submit when the batch finishes, whatever the outcome. */
            onComplete?: components["schemas"]["ScheduleTemplate"];
            /** @description A job to submit if the batch finishes and not every job has completed. */
            onFailure?: components["schemas"]["ScheduleTemplate"];
            /** @description A callback job to submit once every job in the batch has completed. This includes jobs that failed and then completed after a retry. The callback's delay and expiresIn durations start when the callback is submitted. */
            onSuccess?: components["schemas"]["ScheduleTemplate"];
            /** @description Keep the batch open so that you can add jobs later. An open batch does not finish until you call POST /v1/batches/{id}/close. */
            open?: boolean;
            /**
             * Format: int64
             * @description The ID of the parent batch. The parent does not finish until this batch has finished. If the parent is closed, the from_job parameter must identify a running job in the parent.
             */
            parent?: AnyID;
            /** @description Tags for finding the batch. */
            tags?: string[];
        };
        CatchUpConfig: {
            /**
             * Format: int64
             * @description The maximum number of overdue ticks to fire when the policy is 'all'. The latest ticks are chosen. Defaults to 100.
             */
            max?: number;
            /**
             * @description Which overdue ticks fire. With 'last' (the default), only the latest tick fires. With 'none', overdue ticks are skipped, but the latest tick still fires if it is at most a minute late. With 'all', every tick fires in order.
             * @enum {string}
             */
            policy?: "last" | "none" | "all";
            /**
             * @description How late a tick may be and still fire. The default is 24h.
             * @example 1h30m
             */
            window?: Duration;
        };
        CollectPolicy: {
            /** @description Submissions with the same type, queue and key are merged into one job. */
            key?: string;
            /**
             * Format: int64
             * @description The job runs as soon as it has collected this many payloads. Defaults to 100.
             */
            max?: number;
            /**
             * @description The longest time to collect payloads, counted from the first submission.
             * @example 1h30m
             */
            wait: Duration;
        };
        Concurrency: {
            /** @description Jobs with the same key share the concurrency limit. */
            key?: string;
            /** @description A CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is evaluated when the request is received. It can use the variables type, queue, priority, payload, tags and metadata. The job stores the computed key, not the expression. */
            keyFrom?: string;
            /**
             * Format: int64
             * @description The maximum number of units in use at the same time. If a concurrency limit is declared for the key, the declared limit takes precedence and you can omit this field.
             */
            limit?: number;
            /**
             * Format: int64
             * @description The number of units that the job uses. Defaults to 1.
             */
            units?: number;
            /**
             * @description The action to take if the job is next in line but the concurrency limit is reached. The default, queue, makes the job wait.
             * @enum {string}
             */
            whenFull?: "queue" | "drop" | "cancel_oldest" | "keep_newest";
        };
        DeadLetterRetryRequest: {
            /** @description Count the matching jobs without changing them. */
            dryRun?: boolean;
            /** @description The filter parameters of GET /v1/jobs, as an object or as a query string such as type=a&queue=b. */
            filter?: {
                /** @description Only jobs whose current or last attempt is on one of these agents. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                agent?: string | string[];
                /** @description Only jobs in one of these batches. */
                batch?: string | string[];
                /** @description Only jobs with this correlation ID. */
                correlationId?: string;
                /** @description Only jobs submitted at or after this time. Use an RFC 3339 timestamp, or a duration before now such as 24h. */
                createdAfter?: string;
                /** @description Only jobs submitted before this time. */
                createdBefore?: string;
                /** @description Only jobs whose last error contains this string, in any case. Unlike text, it does not search payloads. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                error?: string;
                /** @description Only dead-letter jobs in this error group. An error group contains jobs that failed in a similar way. GET /v1/dead-letters lists the groups. */
                errorGroup?: string;
                /** @description Only jobs whose last error is of one of these kinds. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                errorKind?: string | string[];
                /** @description Only jobs that finished at or after this time. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                finishedAfter?: string;
                /** @description Only jobs that finished before this time. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                finishedBefore?: string;
                metadata?: {
                    [key: string]: string;
                };
                /** @description Only jobs with this ordering key. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                orderingKey?: string;
                /** @description Only unsuccessful jobs that can be retried only through their run or root job. */
                owned?: string;
                /** @description Only jobs that are pinned to this handler version. Completed jobs are not pinned. */
                pinnedVersion?: string;
                /** @description Only jobs in one of these queues. */
                queue?: string | string[];
                /** @description Only jobs that wait for another attempt after a failure. Paused jobs are excluded. */
                retrying?: string;
                /** @description Only jobs created by one of these schedules. */
                schedule?: string | string[];
                /** @description Only jobs in one of these states. */
                state?: string | string[];
                /** @description Only jobs with all of these tags. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                tag?: string | string[];
                /** @description Only jobs that contain this string in their type, queue, tags, metadata, correlation ID, error or payload. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                text?: string;
                /** @description Only jobs of one of these types. */
                type?: string | string[];
            } | string;
            /** @description The IDs of the jobs to retry. Jobs that are not in the dead-letter queue are skipped. */
            ids?: AnyID[];
            /** @description A new payload for all retried jobs. */
            payload?: unknown;
            /** @description A new queue for all retried jobs. */
            queue?: string;
        };
        DebouncePolicy: {
            /** @description Submissions with the same type and key are merged into one job. */
            key?: string;
            /**
             * @description The longest delay, counted from the first submission. By default, there is no limit.
             * @example 1h30m
             */
            maxWait?: Duration;
            /**
             * @description The job runs once no further submission has arrived for this long.
             * @example 1h30m
             */
            wait: Duration;
        };
        Dependencies: {
            /** @description The zero-based indexes of earlier jobs in the same atomic request. */
            items?: number[];
            /** @description The IDs of existing jobs to wait for. As a shorthand, dependsOn can be just this array. */
            jobs?: AnyID[];
            /**
             * @description The action to take if a dependency finishes unsuccessfully: fail this job, continue as if the dependency had completed, or wait until the dependency is retried and completes. Defaults to "fail".
             * @enum {string}
             */
            onFailure?: "fail" | "continue" | "wait";
        };
        PauseRequest: {
            /**
             * @description How long to pause, counted from now. Use it instead of the until field.
             * @example 1h30m
             */
            for?: Duration;
            /** @description The reason for the pause. */
            reason?: string;
            /**
             * Format: date-time
             * @description When to resume automatically. If you omit both this field and the 'for' field, the pause lasts until you resume manually.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: Time;
        };
        Rate: {
            /**
             * Format: int64
             * @description The number of units that jobs can consume in a single burst after an idle period. By default, jobs start at evenly spaced intervals.
             */
            burst?: number;
            /** @description Jobs with the same key share the rate limit. */
            key?: string;
            /** @description A CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is evaluated when the request is received. It can use the variables type, queue, priority, payload, tags and metadata. The job stores the computed key, not the expression. */
            keyFrom?: string;
            /**
             * Format: int64
             * @description The number of units available in each period. A job consumes its units when it starts. If a rate limit is declared for the key, the declared limit takes precedence and you can omit this field.
             */
            n?: number;
            /**
             * @description The length of the period.
             * @example 1h30m
             */
            per?: Duration;
            /**
             * Format: int64
             * @description The number of units that the job uses. Defaults to 1.
             */
            units?: number;
            /**
             * @description The action if the rate limit is reached: queue (the default) or drop.
             * @enum {string}
             */
            whenFull?: "queue" | "drop" | "cancel_oldest" | "keep_newest";
        };
        RetryPolicy: {
            /**
             * @description How the delay grows. The default is exponential.
             * @enum {string}
             */
            backoff?: "exponential" | "linear" | "fixed" | "list";
            /** @description The delay before each retry, for list backoff. The last delay is repeated for any further retries. */
            delays?: Duration[];
            /** @description Never retry the errors that match one of these patterns, even if they match the on field. */
            except?: string[];
            /**
             * @description The first delay. The default is 1s.
             * @example 1h30m
             */
            initial?: Duration;
            /**
             * @description The longest delay. The default is 10m.
             * @example 1h30m
             */
            max?: Duration;
            /**
             * Format: double
             * @description The growth factor for exponential backoff. The default is 2.
             */
            multiplier?: number;
            /** @description Disables the random jitter of ±25%. */
            noJitter?: boolean;
            /** @description Retry only the errors that match one of these patterns: an error kind such as timeout, a string of the form "kind: message", an exit code such as exit:75, or an HTTP status such as http:429 or http:5xx. In a kind or message, * matches any text. The default is all errors. A lost attempt is retried regardless of this field. */
            on?: string[];
        };
        RetryRunRequest: {
            /** @description Allows the retry to replace jobs that have completed durable steps, which then run again. */
            force?: boolean;
            /** @description The ID of a step to run again even if it completed, together with all steps that follow it. */
            from?: string;
        };
        RunRequest: {
            /** @description Repeating a request with the same key and body returns the original run, for as long as that run is retained. You can also send the key in the Idempotency-Key header. */
            idempotencyKey?: string;
            /** @description The run's input, as declared by the workflow. Omitted fields get their declared defaults. */
            input?: unknown;
            /** @description Tags for finding the run. */
            tags?: string[];
            /**
             * Format: int64
             * @description The workflow version to run. The default is the latest version. You can run an older version only if the latest definition sets allow_old_versions. Otherwise the request returns 409 old_version_not_allowed.
             */
            version?: number;
        };
        ScheduleDefinition: {
            /** @description How to handle ticks that could not fire on time. You can pass just the policy name as a string. */
            catchUp?: ("last" | "none" | "all") | components["schemas"]["CatchUpConfig"];
            /** @description A human-readable description. */
            description?: string;
            /**
             * Format: date-time
             * @description No ticks are planned at or after this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: Time;
            /**
             * @description Dates and weekly time windows in which the schedule does not fire.
             * @example [
             *       "12-24..12-26"
             *     ]
             */
            exclude?: string[];
            /** @description When the schedule fires: cron expressions with 5 or 6 fields, macros such as @daily, intervals such as @every 90s, or fixed times such as @at 2027-01-31T08:00:00Z. A time that matches several expressions fires once. */
            expressions: string | string[];
            /** @description The input for the workflow runs. */
            input?: unknown;
            /**
             * @description The upper bound of a pseudorandom delay added to each tick, at most 24h. A given tick always gets the same delay.
             * @example 1h30m
             */
            jitter?: Duration;
            /**
             * @description How to handle a tick while earlier jobs of the schedule are unfinished. With 'allow' (the default), the tick submits another job. With 'skip', the tick is skipped. With 'queue_one', one tick waits for the earlier jobs to finish. With 'cancel_running', the earlier jobs are cancelled and then the tick fires. Except with 'allow', retries, manual runs and backfills wait and run one at a time.
             * @enum {string}
             */
            overlap?: "allow" | "skip" | "queue_one" | "cancel_running";
            /** @description The identity that is responsible for the schedule's jobs and runs. The default is the identity that last changed the definition. Only an administrator can name another identity. */
            runAs?: string;
            /**
             * Format: date-time
             * @description No ticks are planned before this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            start?: Time;
            /** @description The job that each tick submits. It accepts the same fields as POST /v1/jobs, except runAt, expiresAt, idempotencyKey, debounce, collect, dependsOn and batch. Required unless the workflow field is set. */
            template?: components["schemas"]["ScheduleTemplate"];
            /**
             * @description The IANA time zone in which the expressions are evaluated. Defaults to "UTC".
             * @example Europe/Berlin
             */
            timezone?: string;
            /** @description The workflow that each tick runs, instead of submitting a job. */
            workflow?: string;
        };
        SchedulePreviewRequest: {
            /** @description How to handle ticks that could not fire on time. You can pass just the policy name as a string. */
            catchUp?: ("last" | "none" | "all") | components["schemas"]["CatchUpConfig"];
            /** @description A human-readable description. */
            description?: string;
            /**
             * Format: date-time
             * @description No ticks are planned at or after this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: Time;
            /**
             * @description Dates and weekly time windows in which the schedule does not fire.
             * @example [
             *       "12-24..12-26"
             *     ]
             */
            exclude?: string[];
            /** @description When the schedule fires: cron expressions with 5 or 6 fields, macros such as @daily, intervals such as @every 90s, or fixed times such as @at 2027-01-31T08:00:00Z. A time that matches several expressions fires once. */
            expressions: string | string[];
            /**
             * Format: date-time
             * @description The time at which the preview starts. The default is now.
             * @example 2027-01-31T08:00:00.000Z
             */
            from?: Time;
            /** @description The input for the workflow runs. */
            input?: unknown;
            /**
             * @description The upper bound of a pseudorandom delay added to each tick, at most 24h. A given tick always gets the same delay.
             * @example 1h30m
             */
            jitter?: Duration;
            /**
             * Format: int64
             * @description The maximum number of ticks to return. Defaults to 10.
             */
            n?: number;
            /** @description The name that the schedule will have. Hashed (H) expressions and jitter depend on it. */
            name?: string;
            /**
             * @description How to handle a tick while earlier jobs of the schedule are unfinished. With 'allow' (the default), the tick submits another job. With 'skip', the tick is skipped. With 'queue_one', one tick waits for the earlier jobs to finish. With 'cancel_running', the earlier jobs are cancelled and then the tick fires. Except with 'allow', retries, manual runs and backfills wait and run one at a time.
             * @enum {string}
             */
            overlap?: "allow" | "skip" | "queue_one" | "cancel_running";
            /** @description The identity that is responsible for the schedule's jobs and runs. The default is the identity that last changed the definition. Only an administrator can name another identity. */
            runAs?: string;
            /**
             * Format: date-time
             * @description No ticks are planned before this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            start?: Time;
            /** @description The job that each tick submits. It accepts the same fields as POST /v1/jobs, except runAt, expiresAt, idempotencyKey, debounce, collect, dependsOn and batch. Required unless the workflow field is set. */
            template?: components["schemas"]["ScheduleTemplate"];
            /**
             * @description The IANA time zone in which the expressions are evaluated. Defaults to "UTC".
             * @example Europe/Berlin
             */
            timezone?: string;
            /** @description The workflow that each tick runs, instead of submitting a job. */
            workflow?: string;
        };
        ScheduleTemplate: {
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlationId?: string;
            /**
             * @description How long after its tick the job may run.
             * @example 1h30m
             */
            delay?: Duration;
            /**
             * @description The job expires if it has not started within this time after its tick.
             * @example 1h30m
             */
            expiresIn?: Duration;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairnessKey?: string;
            /**
             * @description An expression that computes the job's fairness key. It works like the keyFrom field in concurrency and rate limits.
             * @example "tenant:" + payload.tenant
             */
            fairnessKeyFrom?: string;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m.
             * @example 1h30m
             */
            lease?: Duration;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow or a waiting parent creates it, and 1 for an exec job without a retry policy.
             */
            maxAttempts?: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            onFailure?: string;
            /** @description Jobs with the same ordering key in a namespace run one at a time, in the order in which they were accepted. A job keeps its place until it finishes. Cannot be combined with dependsOn, debounce, collect or a replacing unique. */
            orderingKey?: string;
            /**
             * @description An expression that computes the job's ordering key. It works like the keyFrom field in concurrency and rate limits.
             * @example "order:" + payload.order
             */
            orderingKeyFrom?: string;
            /** @description Any JSON value. It is the same for every tick. The handler also receives the schedule's name and the planned time. */
            payload?: unknown;
            /** @description The payload as base64-encoded bytes, instead of the payload field. */
            payloadBytes?: Uint8Array;
            /**
             * @description How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. Defaults to "least_loaded".
             * @example lowest gpu_utilization
             */
            placement?: string;
            /**
             * Format: int64
             * @description Jobs with a higher priority run first. Jobs with the same priority run in order of arrival. Defaults to 4.
             */
            priority?: number;
            /** @description The queue. A queue is created automatically when its first job is submitted. Defaults to "default". */
            queue?: string;
            /** @description Rate limits, which cap how often jobs with the same key start. */
            rate?: components["schemas"]["Rate"][];
            /**
             * @description A selector for the agents that may run the job. It uses the same syntax as the selector parameter of GET /v1/agents.
             * @example env=prod,cpu<0.5
             */
            requires?: string;
            /** @description The units of named resources that each attempt takes on its agent, in addition to a slot. The job runs only on an agent that declares them. The job takes each resource that it does not name from its type or task. To do without one, ask for zero units. */
            resources?: {
                [key: string]: number;
            };
            /**
             * @description How long the job is kept after it finishes.
             * @example 1h30m
             */
            retention?: Duration;
            /** @description The errors to retry and the delay between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /** @description The names of the secrets that the handler needs. Only the agent that executes the job receives their values. */
            secrets?: string[];
            /** @description Tags for finding the job. */
            tags?: string[];
            /**
             * @description The time limit for each attempt. By default, there is no limit.
             * @example 1h30m
             */
            timeout?: Duration;
            /** @description The W3C trace context. */
            traceparent?: string;
            /**
             * @description The job type, which selects the handler.
             * @example email.send
             */
            type: string;
            /** @description Prevents duplicate jobs. A tick is skipped while a duplicate exists, even if the schedule did not submit it. */
            unique?: true | components["schemas"]["UniquePolicy"];
            /** @description The options that the job does not take from its task: unique, debounce, collect, orderingKey or delay. The defaults of the job's type still apply. */
            without?: string[];
        };
        Submission: {
            /**
             * Format: int64
             * @description The ID of the batch that the job belongs to. The batch must be open when the job is submitted.
             */
            batch?: AnyID;
            /** @description Merges submissions into one job whose payload is the list of their payloads. The other fields come from the first submission. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlationId?: string;
            /** @description Delays the job until submissions with the same debounce key stop arriving. Each submission restarts the delay, which is set by debounce.wait. Only the last submission runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /**
             * @description How long from now until the job may run. Use it instead of runAt.
             * @example 1h30m
             */
            delay?: Duration;
            /** @description Makes the job wait for other jobs to finish. You can pass just a list of job IDs. */
            dependsOn?: AnyID[] | components["schemas"]["Dependencies"];
            /**
             * Format: date-time
             * @description The job expires if it has not started by this time. Use it instead of expiresIn.
             * @example 2027-01-31T08:00:00.000Z
             */
            expiresAt?: Time;
            /**
             * @description The job expires if it has not started within this time.
             * @example 1h30m
             */
            expiresIn?: Duration;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairnessKey?: string;
            /**
             * @description An expression that computes the job's fairness key. It works like the keyFrom field in concurrency and rate limits.
             * @example "tenant:" + payload.tenant
             */
            fairnessKeyFrom?: string;
            /** @description Repeating a submission with the same key and body returns the original job, for as long as that job is retained. Reusing the key with a different body returns 422. You can also send the key in the Idempotency-Key header. */
            idempotencyKey?: string;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m.
             * @example 1h30m
             */
            lease?: Duration;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow or a waiting parent creates it, and 1 for an exec job without a retry policy.
             */
            maxAttempts?: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            onFailure?: string;
            /** @description Jobs with the same ordering key in a namespace run one at a time, in the order in which they were accepted. A job keeps its place until it finishes. Cannot be combined with dependsOn, debounce, collect or a replacing unique. */
            orderingKey?: string;
            /**
             * @description An expression that computes the job's ordering key. It works like the keyFrom field in concurrency and rate limits.
             * @example "order:" + payload.order
             */
            orderingKeyFrom?: string;
            /** @description Any JSON value, up to 1 MiB and 64 levels deep. The handler receives it unchanged. */
            payload?: unknown;
            /** @description The payload as base64-encoded bytes, instead of the payload field. */
            payloadBytes?: Uint8Array;
            /**
             * @description How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. Defaults to "least_loaded".
             * @example lowest gpu_utilization
             */
            placement?: string;
            /**
             * Format: int64
             * @description Jobs with a higher priority run first. Jobs with the same priority run in order of arrival. Defaults to 4.
             */
            priority?: number;
            /** @description The queue. A queue is created automatically when its first job is submitted. Defaults to "default". */
            queue?: string;
            /** @description Rate limits, which cap how often jobs with the same key start. */
            rate?: components["schemas"]["Rate"][];
            /**
             * @description A selector for the agents that may run the job. It uses the same syntax as the selector parameter of GET /v1/agents.
             * @example env=prod,cpu<0.5
             */
            requires?: string;
            /** @description The units of named resources that each attempt takes on its agent, in addition to a slot. The job runs only on an agent that declares them. The job takes each resource that it does not name from its type or task. To do without one, ask for zero units. */
            resources?: {
                [key: string]: number;
            };
            /**
             * @description How long the job is kept after it finishes.
             * @example 1h30m
             */
            retention?: Duration;
            /** @description The errors to retry and the delay between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /**
             * Format: date-time
             * @description The earliest time at which the job may run.
             * @example 2027-01-31T08:00:00.000Z
             */
            runAt?: Time;
            /** @description The names of the secrets that the handler needs. Only the agent that executes the job receives their values. */
            secrets?: string[];
            /** @description Tags for finding the job. */
            tags?: string[];
            /**
             * @description The time limit for each attempt. By default, there is no limit.
             * @example 1h30m
             */
            timeout?: Duration;
            /** @description The W3C trace context. If this field is omitted, the traceparent header is used. */
            traceparent?: string;
            /**
             * @description The job type, which selects the handler.
             * @example email.send
             */
            type: string;
            /** @description Prevents duplicate jobs. Pass true to deduplicate against unfinished jobs with the same type and payload. */
            unique?: true | components["schemas"]["UniquePolicy"];
            /** @description The options that the job does not take from its task: unique, debounce, collect, orderingKey or delay. The defaults of the job's type still apply. */
            without?: string[];
        };
        UniquePolicy: {
            /** @description The fields to compare. Two jobs are duplicates if they have the same type and all of these fields match. You can list payload (the default), queue, tags, metadata, correlationId, or JSON pointers into the payload such as /customer/id. To compare jobs by type alone, specify 'type'. */
            by?: string[];
            /**
             * @description How to handle a duplicate submission. With 'return' (the default), the existing job is returned. With 'reject', the response is 409 with the code not_unique and the existing job's ID. With 'replace', the existing job is updated if it is still waiting. If that job has already been dispatched, 'replace' creates a new job that runs afterward.
             * @enum {string}
             */
            onConflict?: "return" | "reject" | "replace";
            /**
             * @description How long the job blocks duplicates, counted from its submission and regardless of its state. The job is retained for at least this long. Use this field instead of the states field.
             * @example 1h30m
             */
            period?: Duration;
            /** @description The states in which the job blocks duplicates. The default is all unfinished states. A finished job blocks duplicates only if its state is listed. */
            states?: ("scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired")[];
        };
        VoteRequest: {
            /** @description The values for the step's approval form. */
            form?: unknown;
            /** @description The reason for the approval or rejection. */
            reason?: string;
            /** @description The ID of the request that you reviewed, from the run's waiting field. Required if the step may have asked before: after a retry, in a loop or between the batches of a rollout. */
            request?: string;
        };
        WatchTokenRequest: {
            /**
             * Format: int64
             * @description The job to watch, which may have finished.
             */
            job?: AnyID;
            /** @description Whether the token also reveals a job's output, including what the job sent before the token was created. A run has no streamed output. */
            output?: boolean;
            /** @description Whether the token also reveals the result. */
            result?: boolean;
            /**
             * Format: int64
             * @description The workflow run to watch, which may have finished.
             */
            run?: AnyID;
            /**
             * @description How long the token works. The default is one hour, and the maximum is 24 hours. The token expires no later than the token or session that creates it.
             * @example 1h30m
             */
            ttl?: Duration;
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}

/** For each schema, the kind of each field: "json", "duration", "time", "bytes", "id" or the name of a nested schema. */
export const fieldKinds: Record<string, Record<string, string>> = {
    "BackfillRequest": {
        "dryRun": "json",
        "from": "time",
        "reason": "json",
        "to": "time"
    },
    "BatchDefinition": {
        "description": "json",
        "jobs": "Submission",
        "metadata": "json",
        "onComplete": "ScheduleTemplate",
        "onFailure": "ScheduleTemplate",
        "onSuccess": "ScheduleTemplate",
        "open": "json",
        "parent": "id",
        "tags": "json"
    },
    "CatchUpConfig": {
        "max": "json",
        "policy": "json",
        "window": "duration"
    },
    "CollectPolicy": {
        "key": "json",
        "max": "json",
        "wait": "duration"
    },
    "Concurrency": {
        "key": "json",
        "keyFrom": "json",
        "limit": "json",
        "units": "json",
        "whenFull": "json"
    },
    "DeadLetterRetryRequest.filter": {
        "agent": "json",
        "batch": "json",
        "correlationId": "json",
        "createdAfter": "json",
        "createdBefore": "json",
        "error": "json",
        "errorGroup": "json",
        "errorKind": "json",
        "finishedAfter": "json",
        "finishedBefore": "json",
        "metadata": "json",
        "orderingKey": "json",
        "owned": "json",
        "pinnedVersion": "json",
        "queue": "json",
        "retrying": "json",
        "schedule": "json",
        "state": "json",
        "tag": "json",
        "text": "json",
        "type": "json"
    },
    "DeadLetterRetryRequest": {
        "dryRun": "json",
        "filter": "DeadLetterRetryRequest.filter",
        "ids": "id",
        "payload": "json",
        "queue": "json"
    },
    "DebouncePolicy": {
        "key": "json",
        "maxWait": "duration",
        "wait": "duration"
    },
    "Dependencies": {
        "items": "json",
        "jobs": "id",
        "onFailure": "json"
    },
    "PauseRequest": {
        "for": "duration",
        "reason": "json",
        "until": "time"
    },
    "Rate": {
        "burst": "json",
        "key": "json",
        "keyFrom": "json",
        "n": "json",
        "per": "duration",
        "units": "json",
        "whenFull": "json"
    },
    "RetryPolicy": {
        "backoff": "json",
        "delays": "duration",
        "except": "json",
        "initial": "duration",
        "max": "duration",
        "multiplier": "json",
        "noJitter": "json",
        "on": "json"
    },
    "RetryRunRequest": {
        "force": "json",
        "from": "json"
    },
    "RunRequest": {
        "idempotencyKey": "json",
        "input": "json",
        "tags": "json",
        "version": "json"
    },
    "ScheduleDefinition": {
        "catchUp": "CatchUpConfig",
        "description": "json",
        "end": "time",
        "exclude": "json",
        "expressions": "json",
        "input": "json",
        "jitter": "duration",
        "overlap": "json",
        "runAs": "json",
        "start": "time",
        "template": "ScheduleTemplate",
        "timezone": "json",
        "workflow": "json"
    },
    "SchedulePreviewRequest": {
        "catchUp": "CatchUpConfig",
        "description": "json",
        "end": "time",
        "exclude": "json",
        "expressions": "json",
        "from": "time",
        "input": "json",
        "jitter": "duration",
        "n": "json",
        "name": "json",
        "overlap": "json",
        "runAs": "json",
        "start": "time",
        "template": "ScheduleTemplate",
        "timezone": "json",
        "workflow": "json"
    },
    "ScheduleTemplate": {
        "concurrency": "Concurrency",
        "correlationId": "json",
        "delay": "duration",
        "expiresIn": "duration",
        "fairnessKey": "json",
        "fairnessKeyFrom": "json",
        "lease": "duration",
        "maxAttempts": "json",
        "metadata": "json",
        "onFailure": "json",
        "orderingKey": "json",
        "orderingKeyFrom": "json",
        "payload": "json",
        "payloadBytes": "bytes",
        "placement": "json",
        "priority": "json",
        "queue": "json",
        "rate": "Rate",
        "requires": "json",
        "resources": "json",
        "retention": "duration",
        "retry": "RetryPolicy",
        "secrets": "json",
        "tags": "json",
        "timeout": "duration",
        "traceparent": "json",
        "type": "json",
        "unique": "UniquePolicy",
        "without": "json"
    },
    "Submission": {
        "batch": "id",
        "collect": "CollectPolicy",
        "concurrency": "Concurrency",
        "correlationId": "json",
        "debounce": "DebouncePolicy",
        "delay": "duration",
        "dependsOn": "Dependencies",
        "expiresAt": "time",
        "expiresIn": "duration",
        "fairnessKey": "json",
        "fairnessKeyFrom": "json",
        "idempotencyKey": "json",
        "lease": "duration",
        "maxAttempts": "json",
        "metadata": "json",
        "onFailure": "json",
        "orderingKey": "json",
        "orderingKeyFrom": "json",
        "payload": "json",
        "payloadBytes": "bytes",
        "placement": "json",
        "priority": "json",
        "queue": "json",
        "rate": "Rate",
        "requires": "json",
        "resources": "json",
        "retention": "duration",
        "retry": "RetryPolicy",
        "runAt": "time",
        "secrets": "json",
        "tags": "json",
        "timeout": "duration",
        "traceparent": "json",
        "type": "json",
        "unique": "UniquePolicy",
        "without": "json"
    },
    "UniquePolicy": {
        "by": "json",
        "onConflict": "json",
        "period": "duration",
        "states": "json"
    },
    "VoteRequest": {
        "form": "json",
        "reason": "json",
        "request": "json"
    },
    "WatchTokenRequest": {
        "job": "id",
        "output": "json",
        "result": "json",
        "run": "id",
        "ttl": "duration"
    }
};

/** The fields of a stored schedule that are not part of its definition. */
export const scheduleStatusFields: ReadonlySet<string> = new Set([
    "anchor",
    "command",
    "createdAt",
    "failing",
    "host",
    "id",
    "inherited",
    "lastDuration",
    "lastJob",
    "lastTick",
    "name",
    "namespace",
    "nextAt",
    "open",
    "openJobs",
    "outcomes",
    "overdue",
    "pauseReason",
    "paused",
    "pausedAt",
    "pausedBy",
    "pausedUntil",
    "pauses",
    "queued",
    "rejection",
    "revision",
    "state",
    "summary",
    "ticks",
    "updatedAt",
    "updatedBy",
    "warnings"
]);
