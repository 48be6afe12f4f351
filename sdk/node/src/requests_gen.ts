// Code generated from api/openapi.json by scripts/generate-types.sh. DO NOT EDIT.

import type { AnyID, Duration, Time } from "./scalars.js";

export interface components {
    schemas: {
        BatchDefinition: {
            /** @description For people. */
            description?: string;
            /** @description Its first jobs. All are recorded or, when one is refused, nothing of the batch. */
            jobs?: components["schemas"]["Submission"][];
            /** @description Keys and values of your own. */
            metadata?: {
                [key: string]: string;
            };
            /** @description A job that is made when the batch has ended, however. */
            on_complete?: components["schemas"]["ScheduleTemplate"];
            /** @description A job that is made when the batch has ended, and not every job has completed. */
            on_failure?: components["schemas"]["ScheduleTemplate"];
            /** @description A job that is made once every job has completed, if need be after some were retried. Its delay and expires_in count from then. */
            on_success?: components["schemas"]["ScheduleTemplate"];
            /** @description More jobs will be added: the batch does not end before POST …/close. */
            open?: boolean;
            /**
             * Format: int64
             * @description A batch that shall not end before this one. It must be open, or from must be a running job of it.
             */
            parent?: AnyID;
            /** @description Words to find it by. */
            tags?: string[];
        };
        CatchUpConfig: {
            /**
             * Format: int64
             * @description How many fire at once with all: the newest. 100 by default.
             */
            max?: number;
            /**
             * @description last fires the newest one of them, none only one that is at most a minute late, all each of them in order. "last" by default.
             * @enum {string}
             */
            policy?: "last" | "none" | "all";
            /**
             * @description How late a tick may be and still fire; 24h by default.
             * @example 1h30m
             */
            window?: Duration;
        };
        CollectPolicy: {
            /** @description Submissions of one type and queue with the same key are one job. */
            key?: string;
            /**
             * Format: int64
             * @description The job runs as soon as it has so many payloads. 100 by default.
             */
            max?: number;
            /**
             * @description It runs after so long at the latest, counted from the first submission.
             * @example 1h30m
             */
            wait: Duration;
        };
        Concurrency: {
            /** @description What those share that count together. */
            key?: string;
            /** @description An expression (CEL) that key is computed from when the request is taken, such as "tenant:" + payload.tenant. It may name type, queue, priority, payload, tags and metadata. Jobs show the key alone. */
            key_from?: string;
            /**
             * Format: int64
             * @description How many units may run at once; without it, what is declared for the key.
             */
            limit?: number;
            /**
             * Format: int64
             * @description How much of it the job takes; 1 by default.
             */
            units?: number;
            /**
             * @description What becomes of the job when its turn comes while the limit is full; queue by default.
             * @enum {string}
             */
            when_full?: "queue" | "drop" | "cancel_oldest" | "keep_newest";
        };
        DebouncePolicy: {
            /** @description Submissions of one type with the same key are one job. */
            key?: string;
            /**
             * @description It runs after so long at the latest, counted from the first submission. Without it there is no bound.
             * @example 1h30m
             */
            max_wait?: Duration;
            /**
             * @description The job runs when there was no other submission for so long.
             * @example 1h30m
             */
            wait: Duration;
        };
        Dependencies: {
            /** @description Places of earlier jobs in the same atomic batch, counted from 0. */
            items?: number[];
            /** @description Ids of jobs that are there. A list of them may stand for the whole. */
            jobs?: AnyID[];
            /**
             * @description What becomes of the job when one of them ends and has not completed: it fails, too; it goes on; or it waits until that one was run again. "fail" by default.
             * @enum {string}
             */
            on_failure?: "fail" | "go_on" | "wait";
        };
        Rate: {
            /**
             * Format: int64
             * @description How many may start at once after a pause; by default they are spread evenly.
             */
            burst?: number;
            /** @description What those share that count together. */
            key?: string;
            /** @description An expression (CEL) that key is computed from when the request is taken, such as "tenant:" + payload.tenant. It may name type, queue, priority, payload, tags and metadata. Jobs show the key alone. */
            key_from?: string;
            /**
             * Format: int64
             * @description How many units may start every per; without it, what is declared for the key.
             */
            n?: number;
            /**
             * @description The time for n.
             * @example 1h30m
             */
            per?: Duration;
            /**
             * Format: int64
             * @description How much of it the job takes; 1 by default.
             */
            units?: number;
            /**
             * @description queue, the default, or drop.
             * @enum {string}
             */
            when_full?: "queue" | "drop" | "cancel_oldest" | "keep_newest";
        };
        RetryPolicy: {
            /**
             * @description How the delay grows. "exponential" by default.
             * @enum {string}
             */
            backoff?: "exponential" | "linear" | "fixed" | "list";
            /** @description Of list: the delay before each attempt; the last one repeats. */
            delays?: Duration[];
            /**
             * @description The first delay; 1s by default.
             * @example 1h30m
             */
            initial?: Duration;
            /**
             * @description The longest delay; 10m by default.
             * @example 1h30m
             */
            max?: Duration;
            /**
             * Format: double
             * @description Of exponential; 2 by default.
             */
            multiplier?: number;
            /** @description Switches the jitter (±25 %) off. */
            no_jitter?: boolean;
        };
        ScheduleDefinition: {
            /** @description Makes the schedule local: this agent keeps it on its disk, executes the ticks with or without a connection, and reports them afterwards. It can't be changed. */
            agent?: string;
            /** @description What becomes of ticks that could not fire in their time. A policy alone may be given as text. */
            catch_up?: ("last" | "none" | "all") | components["schemas"]["CatchUpConfig"];
            /** @description For people. */
            description?: string;
            /**
             * Format: date-time
             * @description Nothing is planned at this time or later.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: Time;
            /**
             * @description Dates and weekly windows to leave out.
             * @example [
             *       "12-24..12-26"
             *     ]
             */
            exclude?: string[];
            /** @description When it fires: cron with 5 or 6 fields, @daily and the like, @every 90s, @at 2027-01-31T08:00:00Z. A moment that several name counts once. */
            expressions: string | string[];
            /** @description The input of these runs. */
            input?: unknown;
            /**
             * @description Each tick fires later by something below this that is always the same for the same tick; at most 24h.
             * @example 1h30m
             */
            jitter?: Duration;
            /**
             * @description What a tick does while jobs of the schedule have not ended: make another one, make none, wait until they have (one tick waits), or cancel them and wait. "allow" by default.
             * @enum {string}
             */
            overlap?: "allow" | "skip" | "queue_one" | "cancel_running";
            /**
             * Format: date-time
             * @description Nothing is planned before.
             * @example 2027-01-31T08:00:00.000Z
             */
            start?: Time;
            /** @description The job that each tick makes: the fields of POST /v1/jobs but those that fix a moment or make two jobs one. It is required without workflow. */
            template?: components["schemas"]["ScheduleTemplate"];
            /**
             * @description The IANA name of the zone in which they are read. "UTC" by default.
             * @example Europe/Berlin
             */
            timezone?: string;
            /** @description The workflow of which each tick begins a run, instead of making a job. */
            workflow?: string;
        };
        ScheduleTemplate: {
            /** @description Limits on how much runs at once of what names the same key. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description Ties together what belongs together. */
            correlation_id?: string;
            /**
             * @description How long after its tick the job may first run.
             * @example 1h30m
             */
            delay?: Duration;
            /**
             * @description The job ends as expired when it was not started within this time after its tick.
             * @example 1h30m
             */
            expires_in?: Duration;
            /** @description The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has. */
            fairness_key?: string;
            /**
             * @description An expression that fairness_key is computed from, as key_from is for the keys of limits.
             * @example "tenant:" + payload.tenant
             */
            fairness_key_from?: string;
            /**
             * @description How long the agent may be silent before the attempt is lost; it lengthens that of the cluster, its setting lease, and never shortens it. At least 2s.
             * @example 1h30m
             */
            lease?: Duration;
            /**
             * Format: int64
             * @description How many executions may fail or time out. 1 means that the job runs at most once. 5 by default.
             */
            max_attempts?: number;
            /** @description Up to 64 keys and values to find the job by; the handler gets them too. */
            metadata?: {
                [key: string]: string;
            };
            /** @description Any JSON value, the same for every tick. The handler is told the schedule and the planned time beside it. */
            payload?: unknown;
            /** @description Raw bytes in base64, instead of payload. */
            payload_bytes?: Uint8Array;
            /**
             * @description Which of the agents that may have the job gets it: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. "least_loaded" by default.
             * @example lowest gpu_utilization
             */
            placement?: string;
            /**
             * Format: int64
             * @description Higher first; in order of arrival within one priority. 4 by default.
             */
            priority?: number;
            /** @description The queue; it comes into being with the first job in it. "default" by default. */
            queue?: string;
            /** @description Limits on how much starts per time of what names the same key. */
            rate?: components["schemas"]["Rate"][];
            /**
             * @description Which agents may have the job: a selector as for lists of agents.
             * @example env=prod,gpu_utilization<50
             */
            requires?: string;
            /**
             * @description How long the job is kept after it ended.
             * @example 1h30m
             */
            retention?: Duration;
            /** @description The delays between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /** @description Words to find the job by. */
            tags?: string[];
            /**
             * @description Bounds one attempt; without it there is no limit.
             * @example 1h30m
             */
            timeout?: Duration;
            /** @description W3C trace context. */
            traceparent?: string;
            /**
             * @description Selects the handler.
             * @example email.send
             */
            type: string;
            /** @description Keeps the job from being there twice: a tick is skipped while the same one is there, whoever has made it. */
            unique?: true | components["schemas"]["UniquePolicy"];
        };
        Submission: {
            /**
             * Format: int64
             * @description The batch that counts the job, which must be open.
             */
            batch?: AnyID;
            /** @description Makes one job of many submissions, with the list of their payloads; everything else is that of the first. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description Limits on how much runs at once of what names the same key. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description Ties together what belongs together. */
            correlation_id?: string;
            /** @description Delays the job until nothing has been submitted with its key for a while. The last submission is the one that runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /**
             * @description How long from now until the job may first run, instead of run_at.
             * @example 1h30m
             */
            delay?: Duration;
            /** @description Has the job wait for the end of others. A list of ids is enough. */
            depends_on?: AnyID[] | components["schemas"]["Dependencies"];
            /**
             * @description The job ends as expired when it was not started within this time.
             * @example 1h30m
             */
            expires_in?: Duration;
            /** @description The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has. */
            fairness_key?: string;
            /**
             * @description An expression that fairness_key is computed from, as key_from is for the keys of limits.
             * @example "tenant:" + payload.tenant
             */
            fairness_key_from?: string;
            /** @description The same key with the same body returns the first job for as long as that is kept; with a different body it is refused (422). May be sent as the header Idempotency-Key. */
            idempotency_key?: string;
            /**
             * @description How long the agent may be silent before the attempt is lost; it lengthens that of the cluster, its setting lease, and never shortens it. At least 2s.
             * @example 1h30m
             */
            lease?: Duration;
            /**
             * Format: int64
             * @description How many executions may fail or time out. 1 means that the job runs at most once. 5 by default.
             */
            max_attempts?: number;
            /** @description Up to 64 keys and values to find the job by; the handler gets them too. */
            metadata?: {
                [key: string]: string;
            };
            /** @description Any JSON value, up to 1 MiB and 64 levels deep. The handler gets it as it was sent. */
            payload?: unknown;
            /** @description Raw bytes in base64, instead of payload. */
            payload_bytes?: Uint8Array;
            /**
             * @description Which of the agents that may have the job gets it: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. "least_loaded" by default.
             * @example lowest gpu_utilization
             */
            placement?: string;
            /**
             * Format: int64
             * @description Higher first; in order of arrival within one priority. 4 by default.
             */
            priority?: number;
            /** @description The queue; it comes into being with the first job in it. "default" by default. */
            queue?: string;
            /** @description Limits on how much starts per time of what names the same key. */
            rate?: components["schemas"]["Rate"][];
            /**
             * @description Which agents may have the job: a selector as for lists of agents.
             * @example env=prod,gpu_utilization<50
             */
            requires?: string;
            /**
             * @description How long the job is kept after it ended.
             * @example 1h30m
             */
            retention?: Duration;
            /** @description The delays between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /**
             * Format: date-time
             * @description When the job may first run.
             * @example 2027-01-31T08:00:00.000Z
             */
            run_at?: Time;
            /**
             * Format: date-time
             * @description The job ends as expired when it was not started by then, instead of expires_in.
             * @example 2027-01-31T08:00:00.000Z
             */
            start_by?: Time;
            /** @description Words to find the job by. */
            tags?: string[];
            /**
             * @description Bounds one attempt; without it there is no limit.
             * @example 1h30m
             */
            timeout?: Duration;
            /** @description W3C trace context; the header of this name is taken when the field is absent. */
            traceparent?: string;
            /**
             * @description Selects the handler.
             * @example email.send
             */
            type: string;
            /** @description Keeps the job from being there twice. true is enough for one with the same payload that has not ended. */
            unique?: true | components["schemas"]["UniquePolicy"];
        };
        UniquePolicy: {
            /** @description The parts by which two jobs are the same, besides the type: payload (what an absent list means), queue, tags, JSON pointers into the payload such as /customer/id, or type for nothing else. */
            by?: string[];
            /**
             * @description What becomes of a submission that is the same: the answer is the job that is there; it is refused (409, not_unique), with the id of that job; or it replaces that job while it waits, and waits for its end when an agent has it. "return" by default.
             * @enum {string}
             */
            on_conflict?: "return" | "reject" | "replace";
            /**
             * @description How long it is in the way instead, from its submission and whatever becomes of it. It is kept for as long.
             * @example 1h30m
             */
            period?: Duration;
            /** @description The states in which the job is in the way of others; all in which it has not ended by default. Finished jobs don't count unless they are named. */
            states?: ("scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired")[];
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}

/** For each schema, the fields that need encoding: "duration", "bytes", "id" or the name of a nested schema. */
export const fieldKinds: Record<string, Record<string, string>> = {
    "BatchDefinition": {
        "jobs": "Submission",
        "on_complete": "ScheduleTemplate",
        "on_failure": "ScheduleTemplate",
        "on_success": "ScheduleTemplate",
        "parent": "id"
    },
    "CatchUpConfig": {
        "window": "duration"
    },
    "CollectPolicy": {
        "wait": "duration"
    },
    "Concurrency": {},
    "DebouncePolicy": {
        "max_wait": "duration",
        "wait": "duration"
    },
    "Dependencies": {
        "jobs": "id"
    },
    "Rate": {
        "per": "duration"
    },
    "RetryPolicy": {
        "delays": "duration",
        "initial": "duration",
        "max": "duration"
    },
    "ScheduleDefinition": {
        "catch_up": "CatchUpConfig",
        "jitter": "duration",
        "template": "ScheduleTemplate"
    },
    "ScheduleTemplate": {
        "concurrency": "Concurrency",
        "delay": "duration",
        "expires_in": "duration",
        "lease": "duration",
        "payload_bytes": "bytes",
        "rate": "Rate",
        "retention": "duration",
        "retry": "RetryPolicy",
        "timeout": "duration",
        "unique": "UniquePolicy"
    },
    "Submission": {
        "batch": "id",
        "collect": "CollectPolicy",
        "concurrency": "Concurrency",
        "debounce": "DebouncePolicy",
        "delay": "duration",
        "depends_on": "Dependencies",
        "expires_in": "duration",
        "lease": "duration",
        "payload_bytes": "bytes",
        "rate": "Rate",
        "retention": "duration",
        "retry": "RetryPolicy",
        "timeout": "duration",
        "unique": "UniquePolicy"
    },
    "UniquePolicy": {
        "period": "duration"
    }
};
