// Code generated from api/openapi.json by scripts/generate-types.sh. DO NOT EDIT.

import type { ID } from "./scalars.js";

export interface components {
    schemas: {
        Agent: {
            /** @description Types that other connected agents handle in a newer version. */
            behind?: components["schemas"]["OutdatedType"][];
            capabilities: components["schemas"]["Capability"][];
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            connected_at: string;
            cordoned?: components["schemas"]["Paused"];
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            disconnected_at?: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            first_seen_at: string;
            group?: string;
            id: string;
            labels?: {
                [key: string]: string;
            };
            /** @description How busy the agent is; absent while it is not connected, or while there is no leader to ask. */
            load?: components["schemas"]["AgentLoad"];
            name: string;
            namespace?: string;
            node?: string;
            order?: components["schemas"]["Order"];
            queues: string[];
            server_labels?: {
                [key: string]: string;
            };
            session?: string;
            /** Format: int64 */
            slots: number;
            /**
             * @description How it stands, in a word.
             * @enum {string}
             */
            state: "ready" | "draining" | "cordoned" | "disconnected" | "lost" | "left";
            /** @enum {string} */
            status: "ready" | "draining" | "disconnected" | "lost" | "left";
            version?: string;
        };
        AgentLoad: {
            /** @description Whether the agent has a connection to a node. */
            connected: boolean;
            /**
             * Format: int64
             * @description How many more jobs it would be given now. While its jobs are short an agent is given some more than it has slots, so an idle one can have more credit than slots.
             */
            credit: number;
            /** @description What the agent said of itself in that heartbeat. */
            gauges?: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description How many jobs the agent has.
             */
            held: number;
            /** @description Why it is given less than it has slots; absent otherwise. */
            held_back?: components["schemas"]["HeldBack"];
            /**
             * Format: date-time
             * @description When its last heartbeat came, by the leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_heartbeat?: string;
            node?: string;
            session?: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            since?: string;
            /**
             * Format: int64
             * @description How many of these wait at the agent itself, by its last heartbeat.
             */
            waiting: number;
        };
        Attempt: {
            /** @description Which agent executed it. */
            agent: string;
            /**
             * Format: date-time
             * @description When it was given to the agent.
             * @example 2027-01-31T08:00:00.000Z
             */
            dispatched_at: string;
            error?: components["schemas"]["Failure"];
            /**
             * Format: int64
             * @description The log index of the dispatch.
             */
            fence: ID;
            /**
             * Format: date-time
             * @description When it ended; absent while it is open.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            logged?: boolean;
            /** @description Which node the agent was connected to. */
            node?: string;
            /**
             * Format: int64
             * @description Counts from 1.
             */
            number: number;
            /**
             * @description How it ended; absent while it is open.
             * @enum {string}
             */
            outcome?: "completed" | "failed" | "timed_out" | "lost" | "revoked" | "cancelled" | "snoozed";
            /**
             * Format: int64
             * @description How long the output was that its handler has sent, in bytes.
             */
            sent?: number;
        };
        BatchItem: {
            /** @description No new job was made: this is one that was there, because the idempotency key was used before, or as joined says. */
            existing?: boolean;
            /** Format: int64 */
            id?: ID;
            /**
             * Format: int64
             * @description The place in the request, counted from 0.
             */
            index: number;
            /** @description The job, with Prefer: return=representation and unless the jobs are large. */
            job?: components["schemas"]["Job"];
            /**
             * @description How the submission became a part of a job that was there.
             * @enum {string}
             */
            joined?: "returned" | "replaced" | "debounced" | "collected";
            /** @description Why the job was refused. */
            problem?: components["schemas"]["Problem"];
            /**
             * Format: int64
             * @description The HTTP status that the job alone would have had.
             * @example 201
             */
            status: number;
        };
        BatchProgress: {
            /**
             * Format: int64
             * @description How many of them have ended, well or badly.
             */
            ended: number;
            /**
             * Format: double
             * @description The same of a hundred; 0 without jobs.
             */
            percent: number;
            /**
             * Format: int64
             * @description How many jobs it has.
             */
            total: number;
        };
        BatchResult: {
            /**
             * Format: int64
             * @description How many were recorded, or found by their idempotency keys.
             */
            accepted: number;
            /** @description One for each job, in order. */
            items: components["schemas"]["BatchItem"][];
            /** Format: int64 */
            refused: number;
        };
        CallAnswer: {
            /** @description Who has answered. */
            agent: string;
            /** @description Why it has not completed. */
            error?: components["schemas"]["Failure"];
            /** @description completed, failed, timed_out or cancelled. */
            outcome: string;
            /** @description What the handler returned. */
            result?: unknown;
            /** @description What the handler returned, in base64. */
            result_bytes?: Buffer;
            /**
             * Format: int64
             * @description How long it took, in milliseconds.
             */
            took_ms: number;
        };
        CallResult: {
            /** @description In the order in which they came. */
            answers: components["schemas"]["CallAnswer"][];
            /**
             * Format: int64
             * @description How many agents were asked.
             */
            asked: number;
            /** @description answered: all have; enough: as many as were asked for; sentinel: one has said that value; timeout; stalled: nobody said anything for so long. */
            ended: string;
            /** @description Those that have not answered. */
            silent?: string[];
        };
        Callbacks: {
            /**
             * Format: int64
             * @description The job that on_complete has made.
             */
            complete?: ID;
            /**
             * Format: int64
             * @description The job that on_failure has made.
             */
            failure?: ID;
            /**
             * Format: int64
             * @description The job that on_success has made.
             */
            success?: ID;
        };
        Capability: {
            type: string;
            version?: string;
        };
        CatchUp: {
            /**
             * Format: int64
             * @description How many fire at once with all: the newest.
             */
            max?: number;
            /**
             * @description last fires the newest one of them, none only one that is at most a minute late, all each of them in order.
             * @enum {string}
             */
            policy: "last" | "none" | "all";
            /**
             * @description How late a tick may be and still fire.
             * @example 1h30m
             */
            window?: string;
        };
        Checkpoint: {
            /**
             * Format: date-time
             * @description When.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /**
             * Format: int64
             * @description How long the data is.
             */
            bytes: number;
            /**
             * Format: int64
             * @description Which attempt has stored it.
             */
            fence: ID;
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
            wait: string;
        };
        Collected: {
            /** @description In the order in which they were recorded. */
            payloads: unknown[];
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
        CreatedBatch: {
            /** @description How many batches have it as their parent. */
            batches?: components["schemas"]["NestedCounts"];
            /** @description Which jobs were made at its end. */
            callbacks?: components["schemas"]["Callbacks"];
            /** @description Why it was cancelled. */
            cancel_reason?: string;
            /**
             * Format: date-time
             * @description Since when it takes no more jobs, but from its own.
             * @example 2027-01-31T08:00:00.000Z
             */
            closed_at?: string;
            /**
             * Format: date-time
             * @description When it was made.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The name of the token with which it was made. */
            created_by?: string;
            /** @description For people. */
            description?: string;
            /**
             * Format: date-time
             * @description When it ended first.
             * @example 2027-01-31T08:00:00.000Z
             */
            ended_at?: string;
            /**
             * Format: int64
             * @description Lower than the ids of its jobs.
             */
            id: ID;
            /** @description Its first jobs, in the order of the request. */
            job_ids: ID[];
            /** @description How many jobs it has in each state; states without any are left out. A job that was deleted after its end stays counted. */
            jobs: {
                [key: string]: number;
            };
            /** @description Keys and values of your own. */
            metadata?: {
                [key: string]: string;
            };
            /** @description Where it is, and its jobs with it; absent for the default one. */
            namespace?: string;
            /** @description The job that is made when the batch has ended, however. */
            on_complete?: components["schemas"]["Template"];
            /** @description The job that is made when the batch has ended, and not every job has completed. */
            on_failure?: components["schemas"]["Template"];
            /** @description The job that is made when every job has completed. */
            on_success?: components["schemas"]["Template"];
            /**
             * Format: int64
             * @description The batch that does not end before this one.
             */
            parent?: ID;
            /** @description How far it is. */
            progress: components["schemas"]["BatchProgress"];
            /**
             * @description open takes jobs and does not end; running ends with the last of its jobs; cancelling was asked to stop; succeeded, failed and cancelled have ended. What has failed succeeds when its bad jobs are retried and complete.
             * @enum {string}
             */
            state: "open" | "running" | "cancelling" | "succeeded" | "failed" | "cancelled";
            /** @description Words to find it by. */
            tags?: string[];
        };
        DebouncePolicy: {
            /** @description Submissions of one type with the same key are one job. */
            key?: string;
            /**
             * @description It runs after so long at the latest, counted from the first submission. Without it there is no bound.
             * @example 1h30m
             */
            max_wait?: string;
            /**
             * @description The job runs when there was no other submission for so long.
             * @example 1h30m
             */
            wait: string;
        };
        Dependencies: {
            /** @description Places of earlier jobs in the same atomic batch, counted from 0. */
            items?: number[];
            /** @description Ids of jobs that are there. A list of them may stand for the whole. */
            jobs?: ID[];
            /**
             * @description What becomes of the job when one of them ends and has not completed: it fails, too; it goes on; or it waits until that one was run again. "fail" by default.
             * @enum {string}
             */
            on_failure?: "fail" | "go_on" | "wait";
        };
        Event: {
            /** @description Which agent the attempt was given to. */
            agent?: string;
            /**
             * Format: int64
             * @description Which attempt it is about.
             */
            attempt?: number;
            /** @description A sentence for people: an error message, a reason. */
            detail?: string;
            /** Format: int64 */
            fence?: ID;
            from_queue?: string;
            /**
             * @description The place in the feed, the same on every node.
             * @example 1234.0
             */
            id: string;
            /**
             * Format: int64
             * @description The job that it is about, or that the subject has made.
             */
            job?: ID;
            /** @description The job's type. */
            job_type?: string;
            /** @description The job's queue. */
            queue?: string;
            /**
             * @description The job's after the event.
             * @enum {string}
             */
            state?: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
            /** @description Which resource it is about. */
            subject: components["schemas"]["Subject"];
            /**
             * Format: date-time
             * @description The leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            time: string;
            /**
             * @description What happened.
             * @enum {string}
             */
            type: "job.submitted" | "job.ready" | "job.dispatched" | "job.started" | "job.progressed" | "job.completed" | "job.retrying" | "job.failed" | "job.timed_out" | "job.lost" | "job.revoked" | "job.cancel_requested" | "job.cancelled" | "job.expired" | "job.retried" | "job.promoted" | "job.redriven" | "job.deleted" | "queue.paused" | "queue.resumed" | "agent.connected" | "agent.changed" | "agent.gone" | "schedule.set" | "schedule.deleted" | "schedule.paused" | "schedule.resumed" | "schedule.fired" | "schedule.skipped" | "schedule.queued" | "settings.changed" | "queue.deleted" | "namespace.set" | "namespace.deleted" | "limit.set" | "limit.deleted" | "job.merged" | "job.waiting" | "job.releasing" | "batch.submitted" | "batch.closed" | "batch.cancel_requested" | "batch.ended" | "batch.deleted" | "queue.set" | "type.set" | "type.deleted" | "type.paused" | "type.resumed" | "job.paused" | "job.resumed" | "job.snoozed" | "job.changed" | "operation.started" | "operation.ended" | "limit.paused" | "limit.resumed" | "agent.cordoned" | "agent.uncordoned" | "agent.ordered" | "twin.desired" | "twin.reported" | "twin.deleted" | "job.signalled" | "workflow.set" | "workflow.deleted" | "workflow.untriggered" | "run.submitted" | "run.told" | "run.advanced" | "run.ended" | "run.deleted";
        };
        Failure: {
            /**
             * Format: int64
             * @description Of a process.
             */
            exit_code?: number;
            /** @description Groups failures: error, panic, timeout, exit, lost, no_handler, dependency, or a word of the handler's own. */
            kind: string;
            /** @description What went wrong. */
            message: string;
            /** @description The handler said not to retry. */
            permanent?: boolean;
            /** @description Where, for panics. */
            stack?: string;
        };
        FieldError: {
            /** @description What is wrong there. */
            detail: string;
            /** @description A JSON pointer into the body, ?name for a query parameter, or the name of a header. */
            pointer: string;
            /**
             * Format: int64
             * @description Where in the field's text it is, in characters counted from 1; absent when it is about the field as a whole.
             */
            position?: ID;
        };
        HeldBack: {
            /** Format: int64 */
            failures: number;
            reason: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
            /** Format: int64 */
            window: number;
        };
        Job: {
            /** @description The agent that has the job, or had it last. */
            agent?: string;
            /** @description The newest attempts, oldest first. The last one is open while an agent has the job. */
            attempts?: components["schemas"]["Attempt"][];
            /**
             * Format: int64
             * @description How many older attempts are no longer kept.
             */
            attempts_dropped?: number;
            /**
             * Format: int64
             * @description The batch that counts the job, which must be open.
             */
            batch?: ID;
            /**
             * Format: int64
             * @description The batch whose end has made the job.
             */
            callback_of?: ID;
            /** @description Why it was asked to. */
            cancel_reason?: string;
            /** @description The job was asked to stop and has not yet. */
            cancel_requested?: boolean;
            /** @description What an attempt has stored for the next one, which gets it; GET /v1/jobs/{id}/checkpoint has the data. */
            checkpoint?: components["schemas"]["Checkpoint"];
            /** @description Makes one job of many submissions, with the list of their payloads; everything else is that of the first. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description What a job that collects has gathered so far; it becomes its payload. */
            collected?: components["schemas"]["Collected"];
            /** @description Limits on how much runs at once of what names the same key. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description Ties together what belongs together. */
            correlation_id?: string;
            /**
             * Format: date-time
             * @description When the submission was recorded.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description Delays the job until nothing has been submitted with its key for a while. The last submission is the one that runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /** @description Has the job wait for the end of others. A list of ids is enough. */
            depends_on?: components["schemas"]["Dependencies"];
            /** @description Why the job did not end well, or why its last attempt did not. */
            error?: components["schemas"]["Failure"];
            /** @description Names the dead letters that failed alike; absent for other jobs. */
            error_group?: string;
            /**
             * Format: date-time
             * @description The job ends as expired when it was not started by then.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /**
             * Format: int64
             * @description Attempts that failed or timed out: what max_attempts bounds.
             */
            failures: number;
            /** @description The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has. */
            fairness_key?: string;
            /**
             * Format: int64
             * @description Names the newest attempt; it only grows, and what carries an older one is refused.
             */
            fence?: ID;
            /**
             * Format: date-time
             * @description When the job reached its end state.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /**
             * Format: int64
             * @description Ids grow in the order in which jobs were recorded.
             */
            id: ID;
            /** @description The same key with the same body returns the first job for as long as that is kept; with a different body it is refused (422). May be sent as the header Idempotency-Key. */
            idempotency_key?: string;
            /**
             * @description How long the agent may be silent before the attempt is lost; it lengthens that of the cluster, its setting lease, and never shortens it. At least 2s.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description Attempts whose agent vanished.
             */
            lost: number;
            /**
             * Format: int64
             * @description How many executions may fail or time out. 1 means that the job runs at most once.
             */
            max_attempts: number;
            /** @description Up to 64 keys and values to find the job by; the handler gets them too. */
            metadata?: {
                [key: string]: string;
            };
            /** @description Where it is, with its queue, agent and schedule; absent for the default one. */
            namespace?: string;
            of?: components["schemas"]["StepRef"];
            /** @description Why it is kept from being started; absent when it isn't. */
            paused?: components["schemas"]["Paused"];
            /** @description What the handler gets, as it was submitted. */
            payload?: unknown;
            /** @description What the handler gets, in base64. */
            payload_bytes?: Buffer;
            /** @description Which of the agents that may have the job gets it: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. */
            placement?: string;
            /**
             * Format: int64
             * @description Higher first; in order of arrival within one priority.
             */
            priority: number;
            /** @description How far the handler says it is. */
            progress?: components["schemas"]["Progress"];
            /** @description The queue; it comes into being with the first job in it. */
            queue: string;
            /** @description Limits on how much starts per time of what names the same key. */
            rate?: components["schemas"]["Rate"][];
            /**
             * Format: date-time
             * @description When a waiting job may run; absent while it waits for other jobs.
             * @example 2027-01-31T08:00:00.000Z
             */
            ready_at?: string;
            /** @description Which agents may have the job: a selector as for lists of agents. */
            requires?: string;
            /** @description What the handler returned. */
            result?: unknown;
            /** @description What the handler returned, in base64. */
            result_bytes?: Buffer;
            /**
             * @description How long the job is kept after it ended.
             * @example 1h30m
             */
            retention?: string;
            /** @description The delays between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /**
             * Format: int64
             * @description Grows with every recorded change. The ETag begins with it.
             */
            revision: number;
            /**
             * Format: date-time
             * @description When the job may first run.
             * @example 2027-01-31T08:00:00.000Z
             */
            run_at?: string;
            /** @description The schedule that made the job. */
            schedule?: string;
            /**
             * Format: int64
             * @description Attempts that were put off: by the handler, or by what is said of the type's errors.
             */
            snoozed?: number;
            /**
             * Format: date-time
             * @description The dispatch of the newest attempt.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at?: string;
            /**
             * @description Where the job stands.
             * @enum {string}
             */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
            /** @description How far the handler has come in its steps; absent for one without. */
            steps?: components["schemas"]["Steps"];
            /** @description Words to find the job by. */
            tags?: string[];
            /**
             * Format: date-time
             * @description The planned time of its schedule that the job stands for; absent for one made by hand.
             * @example 2027-01-31T08:00:00.000Z
             */
            tick?: string;
            /**
             * @description Bounds one attempt; without it there is no limit.
             * @example 1h30m
             */
            timeout?: string;
            /** @description W3C trace context; the header of this name is taken when the field is absent. */
            traceparent?: string;
            /** @description Selects the handler. */
            type: string;
            /** @description Keeps the job from being there twice. true is enough for one with the same payload that has not ended. */
            unique?: components["schemas"]["UniquePolicy"];
            /** @description The jobs that it still waits for, or waited for when it ended. */
            waiting_for?: ID[];
        };
        LogLine: {
            /**
             * Format: int64
             * @description Which attempt logged it.
             */
            attempt: number;
            /** Format: int64 */
            cut?: number;
            /** Format: int64 */
            cut_bytes?: number;
            /** Format: int64 */
            fence: ID;
            level: string;
            more?: boolean;
            /** Format: int64 */
            seq: number;
            text: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            time: string;
        };
        NestedCounts: {
            /**
             * Format: int64
             * @description Have failed, or were cancelled.
             */
            failed?: number;
            /**
             * Format: int64
             * @description Have ended well.
             */
            succeeded?: number;
            /**
             * Format: int64
             * @description Have not ended.
             */
            unfinished?: number;
        };
        Order: {
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            by?: string;
            now?: boolean;
            reason?: string;
            to: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
        };
        OutdatedType: {
            /** @description The newest that a connected agent has. */
            newest: string;
            type: string;
            /** @description The agent's; absent when it names none. */
            version?: string;
        };
        Paused: {
            /**
             * Format: date-time
             * @description Since when.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The name of the token with which it was paused; absent when there was none. */
            by?: string;
            /** @description Why. */
            reason?: string;
            /**
             * Format: date-time
             * @description When it ends by itself; absent when it doesn't.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
        };
        Problem: {
            /**
             * @description A stable word for programs.
             * @example job_not_found
             */
            code: string;
            /**
             * @description What is wrong, in one sentence; with errors, the first of them.
             * @example there is no such job
             */
            detail: string;
            /** @description Everything that is wrong with the request. */
            errors?: components["schemas"]["FieldError"][];
            /** @description What to do next. */
            hint?: string;
            /**
             * Format: int64
             * @description The job that is in the way.
             */
            job?: ID;
            /** @description Names the entry in the node's log that says more. */
            reference?: string;
            /**
             * Format: int64
             * @description The HTTP status.
             * @example 404
             */
            status: number;
            /**
             * @description The HTTP status in words.
             * @example Not Found
             */
            title: string;
            /**
             * @description A URN that names the code.
             * @example urn:orrery:problem:job_not_found
             */
            type: string;
        };
        Progress: {
            /**
             * Format: date-time
             * @description When this was reported.
             * @example 2027-01-31T08:00:00.000Z
             */
            at?: string;
            /** @description In words. */
            message?: string;
            /**
             * Format: double
             * @description 0 to 100.
             */
            percent?: number;
            /**
             * Format: int64
             * @description Which step it is in.
             */
            step?: number;
            /**
             * Format: int64
             * @description Of how many.
             */
            steps?: number;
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
            per?: string;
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
            delays?: string[];
            /**
             * @description The first delay; 1s by default.
             * @example 1h30m
             */
            initial?: string;
            /**
             * @description The longest delay; 10m by default.
             * @example 1h30m
             */
            max?: string;
            /**
             * Format: double
             * @description Of exponential; 2 by default.
             */
            multiplier?: number;
            /** @description Switches the jitter (±25 %) off. */
            no_jitter?: boolean;
        };
        Schedule: {
            /** @description Makes the schedule local: this agent keeps it on its disk, executes the ticks with or without a connection, and reports them afterwards. It can't be changed. */
            agent?: string;
            /**
             * Format: int64
             * @description The newest revision that this agent is known to have; absent before it has any.
             */
            agent_revision?: number;
            /**
             * Format: date-time
             * @description Where intervals count from.
             * @example 2027-01-31T08:00:00.000Z
             */
            anchor: string;
            /** @description What becomes of ticks that could not fire in their time. */
            catch_up: components["schemas"]["CatchUp"];
            /**
             * Format: date-time
             * @description When it was made.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description For people. */
            description?: string;
            /**
             * Format: date-time
             * @description Nothing is planned at this time or later.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: string;
            /** @description Dates and weekly windows that are left out. */
            exclude?: string[];
            /** @description When it fires. A moment that several name counts once. */
            expressions: string[];
            /**
             * Format: int64
             * @description Grows in the order in which schedules were made.
             */
            id: ID;
            /** @description The input of these runs. */
            input?: unknown;
            /**
             * @description Each tick fires later by something below this that is always the same for the same tick.
             * @example 1h30m
             */
            jitter?: string;
            /**
             * Format: int64
             * @description The newest job that it made.
             */
            last_job?: ID;
            /**
             * Format: date-time
             * @description The planned time of the newest tick that made a job.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_tick?: string;
            /** @description What it is called. */
            name: string;
            /** @description Where it is, and its jobs with it; absent for the default one. */
            namespace?: string;
            /**
             * Format: date-time
             * @description The planned time of the next tick; absent when there is none, and while it is paused without an end.
             * @example 2027-01-31T08:00:00.000Z
             */
            next_at?: string;
            /**
             * Format: int64
             * @description How many of its jobs have not ended.
             */
            open: number;
            /** @description The newest hundred of them, oldest first. */
            open_jobs?: ID[];
            /**
             * @description What a tick does while jobs of the schedule have not ended.
             * @enum {string}
             */
            overlap: "allow" | "skip" | "queue_one" | "cancel_running";
            /** @description Why it was paused. */
            pause_reason?: string;
            /** @description Whether it fires nothing for now. */
            paused: boolean;
            /**
             * Format: date-time
             * @description Since when it has been paused.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_at?: string;
            /** @description The name of the token with which it was paused; absent when there was none. */
            paused_by?: string;
            /**
             * Format: date-time
             * @description When it goes on by itself; absent when it doesn't.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_until?: string;
            /**
             * Format: date-time
             * @description The planned time of the tick that waits for open jobs to end.
             * @example 2027-01-31T08:00:00.000Z
             */
            queued?: string;
            /**
             * Format: int64
             * @description Changes with the definition, pausing and resuming included; ticks leave it alone. The ETag begins with it.
             */
            revision: number;
            /**
             * Format: date-time
             * @description Nothing is planned before.
             * @example 2027-01-31T08:00:00.000Z
             */
            start?: string;
            /**
             * @description active; paused; or ended, when no tick is left.
             * @enum {string}
             */
            state: "active" | "paused" | "ended";
            /** @description When it fires, in plain words. */
            summary: string;
            /** @description The job that each tick makes. */
            template?: components["schemas"]["Template"];
            /** @description How many planned times came to what. */
            ticks: components["schemas"]["TickCounts"];
            /** @description The IANA name of the zone in which they are read. */
            timezone: string;
            /**
             * Format: date-time
             * @description When its definition was changed last.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
            /** @description What you should know before you rely on it. Lists leave it out. */
            warnings?: string[];
            /** @description The workflow of which each tick begins a run, instead of making a job. */
            workflow?: string;
        };
        Signal: {
            /**
             * Format: date-time
             * @description When it came.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The name of the token with which it was sent. */
            by?: string;
            /** @description Its name. */
            name: string;
            /** @description What was sent with it. */
            payload: unknown;
        };
        Step: {
            /**
             * Format: date-time
             * @description When it ended.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description Its name. */
            name: string;
            /** @description What it returned; absent when the job has completed, and for one that only waited. */
            result?: unknown;
        };
        StepRef: {
            /**
             * Format: int64
             * @description The item, from 1; absent when it has none.
             */
            item?: number;
            /**
             * Format: int64
             * @description The run.
             */
            run: number;
            /** @description The step. */
            step: string;
        };
        StepWait: {
            /** @description For which signal; absent when only for its time. */
            signal?: string;
            /** @description The step that waits. */
            step: string;
            /**
             * Format: date-time
             * @description When the wait ends in any case; absent when it doesn't.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
        };
        Steps: {
            /** @description Those that have ended, in this order. */
            done?: components["schemas"]["Step"][];
            /** @description Signals that nobody has waited for yet. */
            signals?: components["schemas"]["Signal"][];
            /** @description What the job waits for; absent when that is nothing. */
            wait?: components["schemas"]["StepWait"];
        };
        Subject: {
            /**
             * Format: int64
             * @description Its id; absent for what has a name.
             */
            id?: ID;
            /** @description What sort of resource it is. */
            kind: string;
            /** @description What it is called; absent for what has an id. */
            name?: string;
            /** @description Where it is; absent for what belongs to the whole cluster. */
            namespace?: string;
        };
        Template: {
            /**
             * Format: int64
             * @description The batch that counts the job, which must be open.
             */
            batch?: ID;
            /** @description Makes one job of many submissions, with the list of their payloads; everything else is that of the first. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description Limits on how much runs at once of what names the same key. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description Ties together what belongs together. */
            correlation_id?: string;
            /** @description Delays the job until nothing has been submitted with its key for a while. The last submission is the one that runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /**
             * @description How long after its tick the job may first run.
             * @example 1h30m
             */
            delay?: string;
            /** @description Has the job wait for the end of others. A list of ids is enough. */
            depends_on?: components["schemas"]["Dependencies"];
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /**
             * @description The job ends as expired when it was not started within this time after its tick.
             * @example 1h30m
             */
            expires_in?: string;
            /** @description The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has. */
            fairness_key?: string;
            /** @description An expression that fairness_key is computed from, as key_from is for the keys of limits. */
            fairness_key_from?: string;
            /** @description The same key with the same body returns the first job for as long as that is kept; with a different body it is refused (422). May be sent as the header Idempotency-Key. */
            idempotency_key?: string;
            /**
             * @description How long the agent may be silent before the attempt is lost; it lengthens that of the cluster, its setting lease, and never shortens it. At least 2s.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description How many executions may fail or time out. 1 means that the job runs at most once.
             */
            max_attempts: number;
            /** @description Up to 64 keys and values to find the job by; the handler gets them too. */
            metadata?: {
                [key: string]: string;
            };
            /** @description Any JSON value, the same for every tick. The handler is told the schedule and the planned time beside it. */
            payload?: unknown;
            /** @description Raw bytes in base64, instead of payload. */
            payload_bytes?: Buffer;
            /** @description Which of the agents that may have the job gets it: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. */
            placement?: string;
            /**
             * Format: int64
             * @description Higher first; in order of arrival within one priority.
             */
            priority: number;
            /** @description The queue; it comes into being with the first job in it. */
            queue: string;
            /** @description Limits on how much starts per time of what names the same key. */
            rate?: components["schemas"]["Rate"][];
            /** @description Which agents may have the job: a selector as for lists of agents. */
            requires?: string;
            /**
             * @description How long the job is kept after it ended.
             * @example 1h30m
             */
            retention?: string;
            /** @description The delays between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /**
             * Format: date-time
             * @description When the job may first run.
             * @example 2027-01-31T08:00:00.000Z
             */
            run_at?: string;
            /** @description Words to find the job by. */
            tags?: string[];
            /**
             * @description Bounds one attempt; without it there is no limit.
             * @example 1h30m
             */
            timeout?: string;
            /** @description W3C trace context. */
            traceparent?: string;
            /** @description Selects the handler. */
            type: string;
            /** @description Keeps the job from being there twice: a tick is skipped while the same one is there, whoever has made it. */
            unique?: components["schemas"]["UniquePolicy"];
        };
        TickCounts: {
            /**
             * Format: int64
             * @description Made a job, in time or caught up.
             */
            fired: number;
            /**
             * Format: int64
             * @description Were too late for the catch-up policy.
             */
            missed: number;
            /**
             * Format: int64
             * @description Fell into a pause.
             */
            paused: number;
            /**
             * Format: int64
             * @description Gave way to open jobs, or to a newer tick.
             */
            skipped: number;
            /**
             * Format: int64
             * @description May have been executed by the agent of a local schedule, or not.
             */
            unknown?: number;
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
            period?: string;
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

/** The names of integer fields that are decoded as strings. */
export const idFields: ReadonlySet<string> = new Set([
    "id",
    "job",
    "jobs",
    "job_ids",
    "open_jobs",
    "last_job",
    "waiting_for",
    "batch",
    "parent",
    "callback_of",
    "success",
    "failure",
    "complete",
    "fence",
    "through",
    "position"
]);
