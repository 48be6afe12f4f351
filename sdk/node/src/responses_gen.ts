// Code generated from api/openapi.json by scripts/typegen/generate-types.sh. DO NOT EDIT.

import type { ID } from "./scalars.js";

export interface components {
    schemas: {
        Action: {
            /** @description The other arguments that are known, such as a step's name or a list's filters. */
            args?: {
                [key: string]: string;
            };
            /** @description The request's JSON text, if it has a body. */
            body?: string;
            /** @description The arguments of the equivalent orrery command, without the namespace. */
            command: string[];
            /**
             * @description What to do. Later versions may add kinds.
             * @enum {string}
             */
            kind: "approve_request" | "approve_step" | "cancel_job" | "change_setting" | "close_batch" | "create_namespace" | "declare_limit" | "delete_agent" | "delete_alert" | "delete_schedule" | "explain_job" | "explain_run" | "force_cancel_job" | "force_delete_job" | "force_retry_run" | "force_retry_run_from" | "label_agent" | "list_agents" | "list_alerts" | "list_batches" | "list_channels" | "list_dead_letters" | "list_deliveries" | "list_jobs" | "list_limits" | "list_operations" | "list_queues" | "list_retrying_jobs" | "list_runs" | "list_schedules" | "list_ticks" | "list_types" | "list_workflows" | "pause_type" | "pin_job" | "promote_job" | "release_job" | "restart_agent" | "resume_cluster" | "resume_job" | "resume_limit" | "resume_queue" | "resume_run" | "resume_type" | "retry_dead_letters" | "retry_job" | "retry_job_from" | "retry_job_only" | "retry_job_recorded" | "retry_run" | "retry_run_from" | "roll_back_job" | "run_schedule" | "set_concurrency" | "set_rate" | "set_twin" | "set_weight" | "show_channel" | "show_cluster" | "show_job" | "show_quotas" | "show_run" | "show_schedule" | "shut_down_agent" | "signal_job" | "signal_run" | "terminate_run" | "test_channel" | "uncordon_agent" | "wait_for_job" | "watch_rollout";
            /** @description The method of the HTTP request that performs the action. */
            method: string;
            /** @description The namespace to act in. If omitted, it is that of the request that returned the action. */
            namespace?: string;
            /** @description The request's path and query, without the namespace. */
            path: string;
            /** @description The words, such as STEP, that the user must replace in the request or the command. */
            placeholders?: string[];
            /** @description The ID or name of the resource to act on. Omitted if there is none, or the user must choose it. */
            subject?: string;
        };
        AdvicePart: {
            /** @description What the text stands for. A client can show it in its own way, such as with a button. */
            action?: components["schemas"]["Action"];
            /** @description The arguments of an orrery command that has no equivalent action, and may be incomplete. It applies to the namespace of the request. */
            command?: string[];
            /** @description The part's wording. For an action, it is an HTTP request or a command line. */
            text: string;
        };
        Agent: {
            /** @description The IP address from which the agent last connected. */
            address?: string;
            capabilities: components["schemas"]["Capability"][];
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            connectedAt: string;
            /** @description Set while the agent is cordoned and receives no new jobs. */
            cordoned?: components["schemas"]["Paused"];
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            disconnectedAt?: string;
            /**
             * Format: date-time
             * @description When the agent first connected. All of an agent's times use the leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            firstSeenAt: string;
            /** @description Whether the agent generated its ID when it started. After such an agent shuts down, it is no longer a target of rollouts and calls. */
            generatedId?: boolean;
            group?: string;
            /** @description Chosen by the agent and stays the same when the agent reconnects. */
            id: string;
            /** @description The identity that owns the agent's ID. It is "" for an agent that uses a token from the token file, or no token. */
            identity?: string;
            labels?: {
                [key: string]: string;
            };
            /** @description The agent's current load. Absent while the agent is disconnected or the cluster has no leader. */
            load?: components["schemas"]["AgentLoad"];
            name: string;
            /** @description The namespace whose jobs the agent runs. It is "" for the default namespace. */
            namespace?: string;
            /** @description The node that holds the latest connection. */
            node?: string;
            /** @description The job types whose handler is outdated on this agent. A handler is outdated if another connected agent has a newer version. */
            outdatedTypes?: components["schemas"]["OutdatedType"][];
            /** @description The stop request that the agent has not carried out yet. */
            pendingStop?: components["schemas"]["PendingStop"];
            /** @description Set if the cordon lets the agent continue the jobs that are pinned to its handler versions. */
            pinnedOnly?: boolean;
            /** @description Lists the queues from which the agent receives jobs. */
            queues: string[];
            /** @description The number of units that the agent has of each named resource. */
            resources?: {
                [key: string]: number;
            };
            /** @description The labels that operators set, even while the agent is offline. They override the agent's own labels. */
            serverLabels?: {
                [key: string]: string;
            };
            /** @description Identifies the agent's latest connection. */
            session?: string;
            /**
             * Format: int64
             * @description The number of jobs that the agent can run concurrently.
             */
            slots: number;
            /**
             * @description The agent's current state.
             * @enum {string}
             */
            state: "ready" | "draining" | "cordoned" | "disconnected" | "lost" | "left";
            /** @enum {string} */
            status: "ready" | "draining" | "disconnected" | "lost" | "left";
            /** @description The operating system and architecture that the agent reports, such as "linux/amd64". */
            system?: string;
            /** @description The IDs of the cluster keys whose CAs the agent trusts. It is empty without --tls-auto. */
            trustedCas?: string[];
            /** @description The version of the agent's program. */
            version?: string;
        };
        AgentActionResult: {
            /** @description The IDs of the matching agents. */
            agents: string[];
            /**
             * Format: int64
             * @description The number of agents that the action changed.
             */
            changed: number;
            /** @description True if this was a dry run and nothing was changed. */
            dryRun?: boolean;
            /** @description The IDs of the matching agents that are offline. The change is stored for them, but they have not received it. */
            offline?: string[];
        };
        AgentBackoff: {
            /**
             * Format: int64
             * @description The number of consecutive failed dispatches.
             */
            failures: number;
            /** @description The outcome of the last failed dispatch: "unacknowledged", "rejected" or "lost". */
            reason: string;
            /**
             * Format: date-time
             * @description The end of the pause during which the agent receives no jobs.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
            /**
             * Format: int64
             * @description The maximum number of jobs that the leader assigns to the agent in addition to its running jobs.
             */
            window: number;
        };
        AgentLoad: {
            /**
             * Format: int64
             * @description The number of jobs assigned to the agent.
             */
            assigned: number;
            /** @description Why the agent receives too few jobs to fill its slots. Present only while dispatch to the agent is backing off. */
            backoff?: components["schemas"]["AgentBackoff"];
            /** @description Whether the agent is connected to a node. */
            connected: boolean;
            /**
             * Format: int64
             * @description The number of additional jobs that can be dispatched to the agent now. An agent that runs short jobs prefetches extra jobs, so its credit can exceed its slots.
             */
            credit: number;
            /** @description The gauge values that the agent reported in its last heartbeat. */
            gauges?: {
                [key: string]: number;
            };
            /** @description Lists the handlers that are not ready. */
            handlers?: components["schemas"]["HandlerStatus"][];
            /**
             * Format: date-time
             * @description The time of the last heartbeat, according to the leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            lastHeartbeat?: string;
            node?: string;
            /** @description The use of each resource that the agent declares, ordered by name. */
            resources?: components["schemas"]["ResourceUsage"][];
            session?: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            since?: string;
            /**
             * Format: int64
             * @description The number of assigned jobs that were queued on the agent at its last heartbeat.
             */
            waiting: number;
        };
        Approval: {
            /** @description Whether the identity that started the run may approve the step. */
            allowSelf?: boolean;
            /** @description The identities that may vote. */
            by?: string[];
            /**
             * Format: int64
             * @description The number of approvals required.
             */
            count: number;
            /** @description The JSON Schema of the form that voters fill in. */
            form?: unknown;
            /** @description Roles and single sign-on groups, of which a voter needs one. If both `by` and `roles` are empty, anyone with the approve permission may vote. */
            roles?: string[];
        };
        Artifact: {
            /**
             * Format: date-time
             * @description When the first upload finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            createdAt: string;
            /** @description The name of the token that uploaded the artifact. */
            createdBy?: string;
            /** @description The artifact's identifier: sha256: followed by the SHA-256 hash of the content in lowercase hexadecimal. */
            digest: string;
            /**
             * Format: date-time
             * @description The earliest time at which retention deletes the artifact. The time is postponed while the artifact is referenced.
             * @example 2027-01-31T08:00:00.000Z
             */
            expiresAt: string;
            /** @description The label from the first upload, usually a file name. It does not have to be unique. */
            name?: string;
            /**
             * Format: int64
             * @description The size of the content in bytes.
             */
            size: number;
        };
        Attempt: {
            /** @description The agent that ran the attempt. */
            agent: string;
            /**
             * Format: date-time
             * @description When the attempt was dispatched to the agent.
             * @example 2027-01-31T08:00:00.000Z
             */
            dispatchedAt: string;
            error?: components["schemas"]["Failure"];
            /**
             * Format: int64
             * @description The attempt's fencing token, which is the Raft log index at which the attempt was dispatched.
             */
            fence: ID;
            /**
             * Format: date-time
             * @description When the attempt finished. Omitted while it is in progress.
             * @example 2027-01-31T08:00:00.000Z
             */
            finishedAt?: string;
            /** @description Set once the attempt has a log. */
            hasLog?: boolean;
            /** @description Set if the handler did not stop when its lease expired, so it may have overlapped a retry. */
            keptRunning?: boolean;
            /**
             * @description The length to which the attempt's lease has grown. It is omitted until the first extension.
             * @example 1h30m
             */
            lease?: string;
            /** @description The node that the agent was connected to. */
            node?: string;
            /**
             * Format: int64
             * @description The attempt number, starting at 1.
             */
            number: number;
            /**
             * @description How the attempt finished. Omitted while it is in progress.
             * @enum {string}
             */
            outcome?: "completed" | "failed" | "timed_out" | "lost" | "revoked" | "cancelled" | "snoozed" | "suspended" | "replay" | "not_ready";
            /**
             * Format: int64
             * @description The size of the output when the attempt last completed a step's function, saved a checkpoint or continued as new. The next attempt replaces only the output after that point.
             */
            outputKept?: number;
            /**
             * Format: int64
             * @description The size of the output that the handler streamed, in bytes.
             */
            outputSize?: number;
            /** @description Set if an operator asked to end the attempt before its lost agent's lease expired. */
            released?: boolean;
            /**
             * Format: date-time
             * @description When the handler started. The agent reports this after about a second, or with the result.
             * @example 2027-01-31T08:00:00.000Z
             */
            startedAt?: string;
            /**
             * @description How long the job had been ready when the handler started.
             * @example 1h30m
             */
            wait?: string;
        };
        BackfillResult: {
            /**
             * Format: int64
             * @description The number of planned times in the range.
             */
            count: number;
            /** @description True if this was a dry run and no jobs were submitted. */
            dryRun?: boolean;
            /**
             * Format: date-time
             * @description The first planned time in the range.
             * @example 2027-01-31T08:00:00.000Z
             */
            first?: string;
            /** @description The IDs of the submitted jobs, ordered by planned time. If workflow is set, these are the IDs of runs. */
            jobs: ID[];
            /**
             * Format: date-time
             * @description The last planned time in the range.
             * @example 2027-01-31T08:00:00.000Z
             */
            last?: string;
            /** @description The workflow that the schedule starts. Absent if the schedule submits jobs. */
            workflow?: string;
        };
        BatchItem: {
            /**
             * @description How the submission was merged into an existing job.
             * @enum {string}
             */
            deduplication?: "returned" | "replaced" | "debounced" | "collected";
            /** @description True if no new job was created, because the idempotency key was used before or the submission was deduplicated. */
            existing?: boolean;
            /** Format: int64 */
            id?: ID;
            /**
             * Format: int64
             * @description The submission's zero-based position in the request.
             */
            index: number;
            /** @description The job. Present only if the request had the header 'Prefer: return=representation'. Omitted if the jobs are too large to return. */
            job?: components["schemas"]["Job"];
            /** @description The error, if the submission was rejected. */
            problem?: components["schemas"]["Problem"];
            /**
             * Format: int64
             * @description The HTTP status that the submission would have received as a separate request.
             * @example 201
             */
            status: number;
        };
        BatchProgress: {
            /**
             * Format: int64
             * @description The number of finished jobs, whether successful or not.
             */
            ended: number;
            /**
             * Format: double
             * @description The percentage of jobs that have finished, or 0 if the batch has no jobs.
             */
            percent: number;
            /**
             * Format: int64
             * @description The number of jobs in the batch.
             */
            total: number;
        };
        BatchResult: {
            /**
             * Format: int64
             * @description The number of submissions that were accepted, including those that matched an existing job.
             */
            accepted: number;
            /** @description One result for each submission, in request order. */
            items: components["schemas"]["BatchItem"][];
            /** Format: int64 */
            rejected: number;
        };
        CallReply: {
            /** @description The ID of the agent that replied. */
            agent: string;
            /**
             * Format: int64
             * @description The elapsed time in milliseconds.
             */
            durationMs: number;
            /** @description The error, if the handler did not complete. */
            error?: components["schemas"]["Failure"];
            /** @description The outcome: completed, failed, timed_out or cancelled. */
            outcome: string;
            /** @description The handler's result as JSON. */
            result?: unknown;
            /** @description The handler's result as base64-encoded bytes, instead of the result field. */
            resultBytes?: Buffer;
            /**
             * @description The delay before a retry, if a failed handler requested one.
             * @example 1h30m
             */
            retryAfter?: string;
        };
        CallResult: {
            /**
             * Format: int64
             * @description The number of agents that were called.
             */
            agentsCalled: number;
            /** @description Why the call ended: all_replied (every agent replied), max_replies (the requested number of replies arrived), sentinel (an agent sent the sentinel value), timeout, or idle_timeout (no agent sent anything within the idle timeout). */
            endReason: string;
            /** @description The replies, in order of arrival. */
            replies: components["schemas"]["CallReply"][];
            /** @description The status of every target agent, sorted by ID. A call to all agents lists every registered agent that matches the selector. */
            targets: components["schemas"]["CallTarget"][];
            /** @description The IDs of the agents that did not reply. */
            unresponsive?: string[];
        };
        CallTarget: {
            /** @description The ID of the agent. */
            agent: string;
            /** @description Why the agent is unreachable, skipped or unknown. For a failed agent, see the error in its reply. */
            reason?: string;
            /**
             * @description What happened on the agent. The handler did not run on an unreachable or skipped agent. If the status is unknown, it may have run.
             * @enum {string}
             */
            status: "succeeded" | "failed" | "unreachable" | "skipped" | "unknown";
        };
        Callbacks: {
            /**
             * Format: int64
             * @description The ID of the job created from onComplete.
             */
            complete?: ID;
            /**
             * Format: int64
             * @description The ID of the job created from onFailure.
             */
            failure?: ID;
            /**
             * Format: int64
             * @description The ID of the job created from onSuccess.
             */
            success?: ID;
        };
        Capability: {
            /** @description Whether a job that this handler has started can continue only on the same version. */
            pin?: boolean;
            /**
             * Format: int64
             * @description Set if the handler's work runs elsewhere and can outlive the agent. It is the time limit, in milliseconds, that the handler applies to a job without a timeout.
             */
            remoteTimeoutMs?: number;
            /** @description A job type, or a pattern such as "email.*" or "*". */
            type: string;
            version?: string;
        };
        CatchUp: {
            /**
             * Format: int64
             * @description The maximum number of overdue ticks to fire when the policy is `all`. The most recent ticks are chosen.
             */
            max?: number;
            /**
             * @description Which overdue ticks to fire: `last` fires only the most recent tick, `all` fires every tick in order, and `none` fires a tick only if it is at most one minute late.
             * @enum {string}
             */
            policy: "last" | "none" | "all";
            /**
             * @description The maximum delay after which a tick can still fire.
             * @example 1h30m
             */
            window?: string;
        };
        Checkpoint: {
            /**
             * Format: date-time
             * @description When the checkpoint was saved.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /**
             * Format: int64
             * @description The size of the checkpoint data, in bytes.
             */
            bytes: number;
            /**
             * Format: int64
             * @description The fencing token of the attempt that saved the checkpoint.
             */
            fence: ID;
        };
        ChildStep: {
            /**
             * Format: int64
             * @description As in a finished step.
             */
            after?: number;
            /**
             * Format: date-time
             * @description When the step was cancelled.
             * @example 2027-01-31T08:00:00.000Z
             */
            at?: string;
            /** @description Whether the step is new since the last suspension, or that suspension waited for it. */
            awaited?: boolean;
            /** @description Why the remaining children cannot be created yet, such as a quota. */
            blocked?: string;
            /** @description Counts the step's children. */
            children: components["schemas"]["Children"];
            /** @description As in a finished step. */
            digest?: string;
            /** @description The error of the first child that failed. */
            error?: components["schemas"]["Failure"];
            /** @description Invoke, map or race. */
            kind: string;
            /** @description The name of the step. */
            name: string;
            /** @description True from a retry of the job until its handler reaches the step again. */
            reopened?: boolean;
            /** @description How a retry of the job treats the children on record. Omitted for a plain retry, which keeps the completed children and resumes the others. */
            reuse?: string;
            /**
             * Format: date-time
             * @description When the step began.
             * @example 2027-01-31T08:00:00.000Z
             */
            startedAt: string;
            /** @description Waiting or cancelled. */
            state: string;
            /**
             * Format: date-time
             * @description When the step times out. Omitted if it has no timeout.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
            /** @description The signals and timers of a race. */
            waits?: components["schemas"]["StepWait"][];
        };
        Children: {
            /**
             * Format: int64
             * @description The ID of the job or run that produced the step's result, or else of the first that failed.
             */
            child?: ID;
            /**
             * Format: int64
             * @description The number of children that succeeded.
             */
            completed: number;
            /**
             * Format: int64
             * @description The number of children that the handler asked for.
             */
            count: number;
            /**
             * Format: int64
             * @description The number of children that have been created.
             */
            created: number;
            /**
             * Format: int64
             * @description The number of children that finished in any other state.
             */
            failed: number;
            /**
             * Format: int64
             * @description The position of that child in the step. The signals and timers of a race follow its children.
             */
            index?: number;
            /**
             * Format: int64
             * @description The number of children on record. After a retry of the job, it can exceed `created`.
             */
            stored: number;
        };
        Cleanup: {
            /** @description The first step that failed because of the cancellation. Omitted until there is one. */
            step?: string;
            /**
             * @description How long the handler may take to clean up.
             * @example 1h30m
             */
            timeout: string;
            /**
             * Format: date-time
             * @description When the cancellation is forced. Omitted until the job is cancelled.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
        };
        ClosedSaga: {
            /** @description Whether the block ended normally. */
            finished?: boolean;
            /** @description The name of the block. */
            name: string;
            /** @description Names the steps whose work was not undone. */
            standing?: string[];
            /** @description Names the steps that did not complete, but may have done their work. */
            unknown?: string[];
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
            wait: string;
        };
        Collected: {
            /** @description The collected payloads, in submission order. */
            payloads: unknown[];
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
        CreatedBatch: {
            /** @description The number of nested batches, by outcome. */
            batches?: components["schemas"]["NestedCounts"];
            /** @description The callback jobs that were created when the batch finished. */
            callbacks?: components["schemas"]["Callbacks"];
            /** @description The reason given for the cancellation. */
            cancelReason?: string;
            /**
             * Format: date-time
             * @description When the batch was closed. A closed batch accepts new jobs only from running jobs that belong to it.
             * @example 2027-01-31T08:00:00.000Z
             */
            closedAt?: string;
            /**
             * Format: date-time
             * @description When the batch was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            createdAt: string;
            /** @description The identity that created the batch. */
            createdBy?: string;
            /** @description A human-readable description. */
            description?: string;
            /**
             * Format: date-time
             * @description When the batch first finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finishedAt?: string;
            /**
             * Format: int64
             * @description The batch's ID, which is lower than the IDs of its jobs.
             */
            id: ID;
            /** @description The IDs of the initial jobs, in request order. */
            jobIds: ID[];
            /** @description The number of jobs in each state. States with no jobs are omitted. Finished jobs are still counted after they are deleted. */
            jobs: {
                [key: string]: number;
            };
            /** @description Key-value pairs for your own use. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The namespace of the batch and its jobs. Omitted for the default namespace. */
            namespace?: string;
            /** @description The job to create when the batch finishes, regardless of the outcome. */
            onComplete?: components["schemas"]["Template"];
            /** @description The job to create if the batch finishes and not every job has completed. */
            onFailure?: components["schemas"]["Template"];
            /** @description The job to create when every job in the batch has completed. */
            onSuccess?: components["schemas"]["Template"];
            /**
             * Format: int64
             * @description The parent batch, which does not finish until this batch has finished.
             */
            parent?: ID;
            /** @description The progress of the batch. */
            progress: components["schemas"]["BatchProgress"];
            /**
             * @description The batch's state. An open batch accepts jobs and cannot finish. A running batch finishes when its last job does. A cancelling batch is stopping its jobs. The terminal states are succeeded, failed and cancelled. A failed batch changes to succeeded if its unsuccessful jobs are retried and complete.
             * @enum {string}
             */
            state: "open" | "running" | "cancelling" | "succeeded" | "failed" | "cancelled";
            /** @description Tags that you can filter batches by. */
            tags?: string[];
        };
        DeadLetterGroup: {
            /** Format: int64 */
            count: number;
            /** @description The group's identifier. Pass it as the errorGroup filter to select the group's jobs. */
            errorGroup?: string;
            errorKind: string;
            /** @description The error message of the newest job in the group. */
            message?: string;
            /**
             * Format: date-time
             * @description The latest finish time of any job in the group. Jobs that have since been retried or deleted still count.
             * @example 2027-01-31T08:00:00.000Z
             */
            newest: string;
            /**
             * Format: date-time
             * @description When the error was first seen: the earliest finish time of any job in the group. Jobs that have since been retried or deleted still count.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldest: string;
            /**
             * Format: int64
             * @description How many of the jobs can be retried only through their run or root job.
             */
            owned?: number;
            /** @description The message with its exception class, if it has one. Only the 50 largest groups have it. */
            summary?: string;
            /** @description The schedule or the "workflow/step" of jobs with a generic type such as exec, and otherwise the type. */
            title: string;
            /** @description The number of jobs that entered the group in each of the last 48 hours, oldest first. The first hour starts at trendSince, and the last is the current hour. */
            trend: number[];
            type: string;
        };
        DeadLetterResult: {
            /**
             * Format: int64
             * @description The number of retried jobs that are waiting because of their schedule's overlap policy. Each schedule runs them one at a time.
             */
            awaitingTurn?: number;
            /**
             * Format: int64
             * @description The number of jobs that the dry run of a retry left out of matched, because they were cancelled during a saga that is still undecided.
             */
            cancelledSagas?: number;
            /**
             * Format: int64
             * @description The number of jobs that were retried or purged. It is 0 in a dry run.
             */
            changed: number;
            /** @description The IDs of the first 100 jobs that a retry leaves out of matched, because a dependency that they need was deleted. POST /v1/jobs/{id}/retry runs such a job without it. */
            dependencyDeleted?: number[];
            dryRun: boolean;
            /** @description The IDs of the first 100 matching jobs. */
            ids: ID[];
            /**
             * Format: int64
             * @description The number of dead letters that matched.
             */
            matched: number;
            /** @description The IDs of the first 100 jobs that a retry skips because they can be retried only from a step. A dry run leaves them out of matched. GET /v1/jobs/{id}/explain names the step. */
            needStep?: number[];
            /** @description The bulk operation that processes the jobs in the background. Present only if many jobs match. When it is present, the changed field is 0 and the ids field is empty. */
            operation?: components["schemas"]["Operation"];
            /**
             * Format: int64
             * @description The number of jobs that the dry run of a retry left out of matched, because they can be retried only through their run or root job.
             */
            owned?: number;
            /**
             * Format: int64
             * @description The number of matched jobs whose undecided sagas the retry would continue. Their steps with an unknown outcome run again. Present only in a dry run.
             */
            undecidedSagas?: number;
        };
        DeadLetters: {
            /** @description The matching jobs grouped by type and error, largest group first. At most 200 groups are listed. */
            groups: components["schemas"]["DeadLetterGroup"][];
            /**
             * Format: date-time
             * @description Set if finished_after is the start of an incident that has ended. Pass it as finished_before to leave out later failures.
             * @example 2027-01-31T08:00:00.000Z
             */
            incidentEndedAt?: string;
            /** @description One page of the matching jobs, newest first. */
            jobs: components["schemas"]["Job"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            nextCursor?: string;
            /**
             * Format: int64
             * @description The number of smaller groups that are not listed.
             */
            omittedGroups?: number;
            /**
             * Format: int64
             * @description How many of the total can be retried only through their run or root job.
             */
            owned?: number;
            /**
             * Format: int64
             * @description The number of dead letters that were scanned because no index covers the whole filter.
             */
            scanned?: number;
            /**
             * Format: int64
             * @description The number of dead letters that match the filter.
             */
            total: number;
            /** @description True if counting stopped after half a second, so the actual total is higher. */
            totalIsLowerBound?: boolean;
            /**
             * Format: date-time
             * @description The start of the first hour in each group's trend.
             * @example 2027-01-31T08:00:00.000Z
             */
            trendSince: string;
        };
        DebouncePolicy: {
            /** @description Submissions with the same type and key are merged into one job. */
            key?: string;
            /**
             * @description The longest delay, counted from the first submission. By default, there is no limit.
             * @example 1h30m
             */
            maxWait?: string;
            /**
             * @description The job runs once no further submission has arrived for this long.
             * @example 1h30m
             */
            wait: string;
        };
        Dependencies: {
            /** @description The zero-based indexes of earlier jobs in the same atomic request. */
            items?: number[];
            /** @description The IDs of existing jobs to wait for. As a shorthand, dependsOn can be just this array. */
            jobs?: ID[];
            /**
             * @description The action to take if a dependency finishes unsuccessfully: fail this job, continue as if the dependency had completed, or wait until the dependency is retried and completes. Defaults to "fail".
             * @enum {string}
             */
            onFailure?: "fail" | "continue" | "wait";
        };
        Event: {
            /** @description The agent that the attempt was dispatched to. */
            agent?: string;
            /**
             * Format: int64
             * @description The number of the attempt that the event is about.
             */
            attempt?: number;
            /** @description The data of a custom event. */
            data?: unknown;
            /** @description Human-readable details, such as an error message or a reason. */
            detail?: string;
            /** Format: int64 */
            fence?: ID;
            /** @description The job's previous queue, if the event moved the job. */
            fromQueue?: string;
            /**
             * @description The event's position in the feed, which is the same on every node.
             * @example 1234.0
             */
            id: string;
            /**
             * Format: int64
             * @description The ID of the job that the event is about. If the event is about a resource that created a job, such as a schedule, this is the created job.
             */
            job?: ID;
            /** @description The job's type. */
            jobType?: string;
            /** @description The job's queue. */
            queue?: string;
            /**
             * Format: int64
             * @description The ID of the run whose emit step emitted the custom event.
             */
            run?: ID;
            /** @description The schedule that created the job or run. Omitted for the step jobs and child runs of a scheduled run. */
            schedule?: string;
            /**
             * @description The job's state after the event.
             * @enum {string}
             */
            state?: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
            /** @description The resource that the event is about. */
            subject: components["schemas"]["Subject"];
            /**
             * Format: date-time
             * @description When the event occurred, according to the leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            time: string;
            /** @description The event type: a built-in type, such as job.completed, or a custom type. */
            type: string;
        };
        FailedJob: {
            /** @description Why the job failed or timed out. Omitted if it expired. */
            error?: components["schemas"]["Failure"];
            /**
             * Format: int64
             * @description The failed job's ID.
             */
            id: ID;
            /**
             * @description Failed, timed_out or expired. The job may have been retried since.
             * @enum {string}
             */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
        };
        Failure: {
            /** @description Lists other kinds that error patterns match, such as the base classes of an exception. */
            baseKinds?: string[];
            /**
             * Format: int64
             * @description The exit code, if the job ran a process.
             */
            exitCode?: number;
            /**
             * Format: int64
             * @description The status code of the HTTP response that caused the failure, if the handler reported one.
             */
            httpStatus?: number;
            /** @description The category of the failure: error, panic, timeout, exit, lost, no_handler, dependency, or a kind that the handler defines. */
            kind: string;
            /** @description The error message. */
            message: string;
            /** @description Whether the handler marked the failure as not retryable. */
            permanent?: boolean;
            /** @description The stack trace of a panic. */
            stack?: string;
            /** @description The durable step that caused the failure, if any. */
            step?: string;
        };
        FieldError: {
            /** @description A description of the error. */
            detail: string;
            /**
             * Format: int64
             * @description The 1-based line of the error in a workflow definition.
             */
            line?: number;
            /** @description The description without its location. Present only if detail starts with a line or a position. */
            message?: string;
            /** @description The location of the error: a JSON pointer into the body, ?name for a query parameter, or the name of a header. */
            pointer: string;
            /**
             * Format: int64
             * @description The 1-based character position of the error in the field's value. Omitted if the error applies to the whole field.
             */
            position?: ID;
        };
        HandlerStatus: {
            /** @description Why the handler is not ready. */
            cause?: string;
            /**
             * @description The time between the first and the latest failed probe.
             * @example 1h30m
             */
            failingFor?: string;
            /** @description Whether jobs may be waiting for a handler that is not ready. The agent repeats a failing probe only then. */
            jobsWaiting?: boolean;
            /** @description Whether the handler's jobs are withheld from the agent. */
            notReady?: boolean;
            /**
             * Format: date-time
             * @description When the problem started.
             * @example 2027-01-31T08:00:00.000Z
             */
            since: string;
            /** @description The handler's job type or pattern. */
            type: string;
        };
        Job: {
            /** @description The ID of the agent that received the current or last attempt. */
            agent?: string;
            /** @description That the job's agent is gone, so that the attempt only waits for its lease to expire or for the job to be released. */
            agentLost?: boolean;
            /** @description The most recent attempts, oldest first. The last attempt is unfinished while the job is dispatched or running. */
            attempts?: components["schemas"]["Attempt"][];
            /**
             * Format: int64
             * @description The number of older attempts that are no longer stored.
             */
            attemptsDropped?: number;
            /** @description Whether the overlap policy of the job's schedule keeps the job in the scheduled state until the schedule's earlier jobs have finished. Promoting the job overrides the policy. */
            awaitsTurn?: boolean;
            /**
             * Format: int64
             * @description The ID of the batch that the job belongs to. The batch must be open when the job is submitted.
             */
            batch?: ID;
            /**
             * Format: int64
             * @description The batch that created this job as a callback.
             */
            callbackOf?: ID;
            /** @description The reason given for the cancellation. */
            cancelReason?: string;
            /** @description Whether cancellation was requested and the job has not stopped yet. */
            cancelRequested?: boolean;
            /** @description The checkpoint that an attempt saved for the next attempt. GET /v1/jobs/{id}/checkpoint returns its data. */
            checkpoint?: components["schemas"]["Checkpoint"];
            /** @description Merges submissions into one job whose payload is the list of their payloads. The other fields come from the first submission. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description The payloads that the job's collect policy has gathered so far. When collection ends, they become the job's payload. */
            collected?: components["schemas"]["Collected"];
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlationId?: string;
            /**
             * Format: date-time
             * @description When the job was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            createdAt: string;
            /** @description The identity that is responsible for the job: its submitter, or the identity that its schedule or workflow runs as. Omitted on a node without tokens. */
            createdBy?: string;
            /** @description Delays the job until submissions with the same debounce key stop arriving. Each submission restarts the delay, which is set by debounce.wait. Only the last submission runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /** @description Makes the job wait for other jobs to finish. You can pass just a list of job IDs. */
            dependsOn?: components["schemas"]["Dependencies"];
            /** @description Why the job or its last attempt did not succeed. */
            error?: components["schemas"]["Failure"];
            /** @description An identifier shared by jobs in the dead-letter queue that failed in the same way. Omitted for other jobs. */
            errorGroup?: string;
            /**
             * Format: date-time
             * @description The job expires if it has not started by this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            expiresAt?: string;
            /**
             * Format: int64
             * @description The job that onFailure created after this job's latest failure.
             */
            failureHandler?: ID;
            /** @description The job that named this job's type in onFailure. Omitted unless this job is a failure handler. */
            failureOf?: components["schemas"]["FailedJob"];
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out. maxAttempts limits this number.
             */
            failures: number;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairnessKey?: string;
            /**
             * Format: int64
             * @description The fencing token of the latest attempt. The token never decreases, and requests with an older token are rejected.
             */
            fence?: ID;
            /**
             * Format: date-time
             * @description When the job reached a terminal state.
             * @example 2027-01-31T08:00:00.000Z
             */
            finishedAt?: string;
            /**
             * Format: date-time
             * @description The time until which the work of the last attempt may continue outside its agent. The job does not run again before then, unless it is released. If other work must not overlap it, its state stays running.
             * @example 2027-01-31T08:00:00.000Z
             */
            heldUntil?: string;
            /**
             * Format: int64
             * @description The job's ID. IDs increase in the order in which jobs are created.
             */
            id: ID;
            /** @description Repeating a submission with the same key and body returns the original job, for as long as that job is retained. Reusing the key with a different body returns 422. You can also send the key in the Idempotency-Key header. */
            idempotencyKey?: string;
            /** @description The identities whose jobs led to this job. They count as initiators of the runs that it starts. */
            initiators?: string[];
            /**
             * Format: int64
             * @description The job that directly precedes this one under their ordering key. While it is set, the job stays scheduled.
             */
            jobAhead?: number;
            /**
             * Format: int64
             * @description An unfinished descendant of this finished job. While it is set, the job keeps its locks and its ordering key.
             */
            keepsKeysFor?: number;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description The number of attempts whose agent was lost.
             */
            lost: number;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once.
             */
            maxAttempts: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The namespace of the job and of its queue, agent and schedule. Omitted for the default namespace. */
            namespace?: string;
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            onFailure?: string;
            /** @description Makes the jobs with the same key run one at a time, in the order in which they were accepted. */
            orderingKey?: string;
            /** @description An expression that computes the ordering key. A job keeps only the result. */
            orderingKeyFrom?: string;
            /** @description The durable step that created the job and waits for it. Omitted if there is none. */
            parent?: components["schemas"]["Parent"];
            /** @description Details of the pause. Omitted if the job is not paused. */
            paused?: components["schemas"]["Paused"];
            /** @description The handler's input, exactly as submitted. */
            payload?: unknown;
            /** @description The handler's binary input, base64-encoded. */
            payloadBytes?: Buffer;
            /** @description The only handler version that may continue the job. It is set when the job is dispatched to a handler that pins, and removed when the job completes, or when an attempt or a retry leaves no saved progress. */
            pinnedVersion?: string;
            /** @description How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. */
            placement?: string;
            /**
             * Format: int64
             * @description Jobs with a higher priority run first. Jobs with the same priority run in order of arrival.
             */
            priority: number;
            /** @description The latest progress that the handler reported. */
            progress?: components["schemas"]["Progress"];
            /** @description The queue. A queue is created automatically when its first job is submitted. */
            queue: string;
            /** @description Rate limits, which cap how often jobs with the same key start. */
            rate?: components["schemas"]["Rate"][];
            /**
             * Format: date-time
             * @description The earliest time at which a waiting job can run. Omitted while the job waits for dependencies.
             * @example 2027-01-31T08:00:00.000Z
             */
            readyAt?: string;
            /** @description A selector for the agents that may run the job. It uses the same syntax as the selector parameter of GET /v1/agents. */
            requires?: string;
            /** @description The units of named resources that each attempt takes on its agent, in addition to a slot. */
            resources?: {
                [key: string]: number;
            };
            /** @description The value that the handler returned. */
            result?: unknown;
            /** @description The binary data that the handler returned, base64-encoded. */
            resultBytes?: Buffer;
            /** @description True if the job completed, but its return value could not be stored. The warning gives the reason. */
            resultDiscarded?: boolean;
            /**
             * @description How long the job is kept after it finishes.
             * @example 1h30m
             */
            retention?: string;
            /** @description The errors to retry and the delay between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /**
             * Format: int64
             * @description A number that increases with every stored change. It is the first part of the ETag.
             */
            revision: number;
            /**
             * Format: date-time
             * @description The earliest time at which the job may run.
             * @example 2027-01-31T08:00:00.000Z
             */
            runAt?: string;
            /** @description The workflow step that the job executes. Omitted if the job is not part of a run. */
            runStep?: components["schemas"]["StepRef"];
            /** @description The schedule that created the job, or that started the job's workflow run. */
            schedule?: string;
            /** @description The names of the secrets that the handler needs. Only the agent that executes the job receives their values. */
            secrets?: string[];
            /**
             * Format: int64
             * @description The number of attempts that were snoozed by the handler or by an error rule of the job type.
             */
            snoozed?: number;
            /**
             * Format: date-time
             * @description When the latest attempt's handler started. Omitted until its agent reports that.
             * @example 2027-01-31T08:00:00.000Z
             */
            startedAt?: string;
            /**
             * @description The job's current state.
             * @enum {string}
             */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
            /** @description The state of the handler's steps. Omitted if the handler does not use steps. */
            steps?: components["schemas"]["Steps"];
            /** @description Tags for finding the job. */
            tags?: string[];
            /**
             * Format: date-time
             * @description The scheduled time of the tick that created the job or its run. Omitted for a job that was started manually.
             * @example 2027-01-31T08:00:00.000Z
             */
            tick?: string;
            /**
             * @description The time limit for each attempt. By default, there is no limit.
             * @example 1h30m
             */
            timeout?: string;
            /** @description The W3C trace context. If this field is omitted, the traceparent header is used. */
            traceparent?: string;
            /** @description Whether the payload, result and logs of this completed job were removed to keep the database within the retention_size setting. */
            trimmed?: boolean;
            /** @description The job type, which selects the handler. */
            type: string;
            /** @description Prevents duplicate jobs. Pass true to deduplicate against unfinished jobs with the same type and payload. */
            unique?: components["schemas"]["UniquePolicy"];
            /** @description The dependencies that the job is still waiting for, or was waiting for when it finished. */
            waitingFor?: ID[];
            /** @description A problem that the last finished attempt reported, and that did not affect its outcome. */
            warning?: string;
            /** @description The workflow that runStep belongs to. Omitted for the steps of a rollout. */
            workflow?: string;
        };
        JobChange: {
            /**
             * @description The new start delay, measured from the time at which each job is changed.
             * @example 1h30m
             */
            delay?: string;
            /** @description The new JSON payload. */
            payload?: unknown;
            /** @description The new binary payload, encoded in base64. */
            payloadBytes?: Buffer;
            /** @description The handler version to pin the job to, or "none" to remove its pin. */
            pinnedVersion?: string;
            /**
             * Format: int64
             * @description The new priority. Jobs with a higher priority run first.
             */
            priority?: number;
            /** @description The new queue. */
            queue?: string;
            /**
             * Format: date-time
             * @description The new earliest start time.
             * @example 2027-01-31T08:00:00.000Z
             */
            runAt?: string;
        };
        JobError: {
            /**
             * Format: int64
             * @description The job's ID.
             */
            job: ID;
            /** @description The reason that the job could not be changed. */
            message: string;
        };
        LogLine: {
            /**
             * Format: int64
             * @description The number of the attempt that logged the line.
             */
            attempt: number;
            /** @description True if the text did not end with a newline. The rest follows in the next line with the same level. */
            continued?: boolean;
            /**
             * Format: int64
             * @description The approximate size of the dropped lines.
             */
            droppedBytes?: number;
            /**
             * Format: int64
             * @description The number of lines dropped immediately before this one.
             */
            droppedLines?: number;
            /** Format: int64 */
            fence: ID;
            /** @description The severity: debug, info, warn or error. For the output of a process, it is stdout or stderr. */
            level: string;
            /**
             * Format: int64
             * @description The line's number within its attempt, starting at 1. Dropped lines also use up numbers, so the sequence can have gaps.
             */
            seq: number;
            text: string;
            /**
             * Format: date-time
             * @description When the line was logged, by the agent's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            time: string;
        };
        LoopProgress: {
            /**
             * Format: int64
             * @description The number of items that were stopped because the step or the run stopped.
             */
            cancelled?: number;
            /**
             * Format: int64
             * @description The number of completed items.
             */
            completed: number;
            /**
             * Format: int64
             * @description The number of items that failed or timed out.
             */
            failed: number;
            /**
             * Format: int64
             * @description The number of items in progress.
             */
            running: number;
            /** Format: int64 */
            skipped?: number;
            /**
             * Format: int64
             * @description The total number of items.
             */
            total: number;
            /**
             * Format: int64
             * @description These fields are used only by a step with an "agents" field. They count the targets whose agent was offline, according to the step's "offline" option.
             */
            unreachable?: number;
            /** Format: int64 */
            waiting?: number;
        };
        MaintenanceResult: {
            /** @description The matching schedules that have other pauses, and so stay paused after the window. */
            alsoPaused?: components["schemas"]["PausedSchedule"][];
            /**
             * Format: int64
             * @description The number of schedules that changed. Unlike the lists, it is the same for a resent request.
             */
            changed: number;
            /** @description The names of the matching schedules that you may view but not change. */
            denied?: string[];
            /** @description True if this was a dry run and nothing was changed. */
            dryRun?: boolean;
            /** @description The names of the schedules for which the window starts or ends. */
            schedules: string[];
            /** @description The name of the maintenance window. Omitted if there was no window to end. */
            window?: string;
        };
        NestedCounts: {
            /**
             * Format: int64
             * @description The number of nested batches that failed or were cancelled.
             */
            failed?: number;
            /**
             * Format: int64
             * @description The number of nested batches that succeeded.
             */
            succeeded?: number;
            /**
             * Format: int64
             * @description The number of nested batches that have not finished.
             */
            unfinished?: number;
        };
        NextTicks: {
            /** @description The upcoming ticks, in order. If there are fewer than requested, the schedule has no further ticks. */
            next: components["schemas"]["PlannedTime"][];
            /** @description True if the schedule is paused. If the pause has no end time, none of these ticks fire until the schedule is resumed. */
            paused?: boolean;
            /**
             * Format: date-time
             * @description When the pause ends automatically. Ticks up to this time are omitted.
             * @example 2027-01-31T08:00:00.000Z
             */
            pausedUntil?: string;
        };
        Operation: {
            /**
             * @description The action to apply to each job.
             * @enum {string}
             */
            action: "cancel" | "retry" | "delete" | "set";
            /**
             * Format: int64
             * @description The number of retried jobs that had to wait because of their schedule's overlap policy.
             */
            awaitingTurn?: number;
            /**
             * Format: date-time
             * @description The time at which the operation was started.
             * @example 2027-01-31T08:00:00.000Z
             */
            createdAt: string;
            /** @description The identity that started the operation. */
            createdBy?: string;
            /**
             * Format: int64
             * @description The number of jobs that were changed.
             */
            done: number;
            /** @description The error that stopped the operation. */
            error?: string;
            /** @description The errors for the first jobs that could not be changed. */
            errors?: components["schemas"]["JobError"][];
            /**
             * Format: int64
             * @description The number of jobs that could not be changed.
             */
            failed: number;
            /** @description The filter that selects the jobs, in the query syntax of GET /v1/jobs. */
            filter: string;
            /**
             * Format: date-time
             * @description The time at which the operation finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finishedAt?: string;
            /** @description Whether the jobs that the operation cancels skip their cleanup. */
            force?: boolean;
            /**
             * Format: int64
             * @description The operation's ID, from the same sequence as job IDs.
             */
            id: ID;
            /**
             * Format: int64
             * @description The highest job ID at the time the operation started. The operation ignores jobs with a higher ID.
             */
            maxJobId: ID;
            /** @description The namespace of the operation's jobs. Omitted for the default namespace. */
            namespace?: string;
            /**
             * Format: int64
             * @description The maximum number of jobs to change per second.
             */
            perSecond?: number;
            /**
             * Format: int64
             * @description The ID of the last job that the operation has examined.
             */
            position: ID;
            /**
             * Format: double
             * @description The progress as a percentage, from 0 to 100.
             */
            progress: number;
            /** @description The reason given when the operation was started. */
            reason?: string;
            /**
             * Format: int64
             * @description Increases each time the operation makes progress.
             */
            revision: number;
            /** @description The changes to apply to each job. A payload larger than 1 KiB is removed from this field when the operation finishes. */
            set?: components["schemas"]["JobChange"];
            /**
             * Format: int64
             * @description The number of jobs that were skipped because the action no longer applied to their state.
             */
            skipped: number;
            /**
             * @description The operation's current state.
             * @enum {string}
             */
            state: "running" | "completed" | "cancelled" | "failed";
            /**
             * Format: int64
             * @description The number of jobs that matched the filter when the operation started.
             */
            total: number;
            /** @description True if counting stopped early, so more jobs may have matched than the total field reports. */
            totalIsLowerBound?: boolean;
        };
        OutdatedType: {
            /** @description The newest handler version among the connected agents. */
            newest: string;
            type: string;
            /** @description The handler version on this agent. Absent if the agent reports no version. */
            version?: string;
        };
        Parent: {
            /**
             * Format: int64
             * @description The number of jobs above the child.
             */
            depth: number;
            /**
             * Format: int64
             * @description The child's position in the step, starting at 0.
             */
            index: number;
            /**
             * Format: int64
             * @description The ID of the parent job.
             */
            job: ID;
            /** @description Whether the child inherited a pinned version, which applies from its first attempt. */
            pinned?: boolean;
            /**
             * Format: int64
             * @description The ID of the job at the top of the tree.
             */
            root: number;
            /** @description The name of the parent's step. */
            step: string;
        };
        Paused: {
            /**
             * Format: date-time
             * @description When the pause started.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The identity that requested the pause. Omitted if no token was used. */
            by?: string;
            /** @description The reason given for the pause. */
            reason?: string;
            /**
             * Format: date-time
             * @description When the pause expires. Omitted if it is indefinite.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
        };
        PausedSchedule: {
            /** @description The schedule's name. */
            name: string;
            /** @description The unchanged pauses, oldest first. */
            pauses: components["schemas"]["SchedulePause"][];
        };
        PendingStop: {
            action: string;
            /**
             * Format: date-time
             * @description When the stop was requested.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The identity that requested the stop. */
            by?: string;
            /**
             * Format: date-time
             * @description When the agent stops waiting for its jobs. Zero means that it waits indefinitely.
             * @example 2027-01-31T08:00:00.000Z
             */
            deadline?: string;
            /** @description Set if the agent stops without waiting for its jobs to finish. The jobs get only the agent's own shutdown grace period. */
            now?: boolean;
            reason?: string;
        };
        PlannedStep: {
            /** @description The predicted action: run, skip, fail, or maybe if it depends on the output of other steps. */
            action: string;
            /** @description The step's ID. */
            id: string;
            /**
             * Format: int64
             * @description The number of items in a loop step. Omitted if it is not known in advance.
             */
            items?: number;
            /** @description The reason for the predicted action, if the action is skip, fail or maybe. */
            reason?: string;
            /** @description For an agents step, the targets and batches that it would have if it started now. Absent if they depend on other steps. */
            targets?: components["schemas"]["RolloutTarget"][];
        };
        PlannedTime: {
            /**
             * Format: date-time
             * @description The time at which the tick fires, including jitter.
             * @example 2027-01-31T08:00:00.000Z
             */
            firesAt: string;
            /**
             * @description The planned time in the schedule's time zone.
             * @example 2027-03-28T03:00:00+02:00
             */
            local: string;
            /**
             * Format: date-time
             * @description The time that the expressions specify. It also identifies the tick in the schedule's history.
             * @example 2027-01-31T08:00:00.000Z
             */
            plannedAt: string;
            /**
             * @description The time zone abbreviation at the planned time.
             * @example CEST
             */
            zone: string;
        };
        Problem: {
            /**
             * @description A stable, machine-readable error code.
             * @example job_not_found
             */
            code: string;
            /**
             * @description A one-sentence description of the problem. If there are validation errors, it describes the first one.
             * @example job not found
             */
            detail: string;
            /** @description The validation errors of the request. */
            errors?: components["schemas"]["FieldError"][];
            /** @description A suggestion for how to fix the problem. */
            hint?: string;
            /** @description The hint, split around its actions. Omitted if it has none. */
            hintParts?: components["schemas"]["AdvicePart"][];
            /**
             * Format: int64
             * @description The ID of the job that the request conflicts with.
             */
            job?: ID;
            /** @description An identifier to search for in the node's log, which has more details. */
            reference?: string;
            /**
             * Format: int64
             * @description The HTTP status code.
             * @example 404
             */
            status: number;
            /**
             * @description The HTTP status text.
             * @example Not Found
             */
            title: string;
            /**
             * @description A URN that contains the error code.
             * @example urn:orrery:problem:job_not_found
             */
            type: string;
        };
        Progress: {
            /**
             * Format: date-time
             * @description When the progress was reported.
             * @example 2027-01-31T08:00:00.000Z
             */
            at?: string;
            /** @description A human-readable progress message. */
            message?: string;
            /**
             * Format: double
             * @description The percentage complete, from 0 to 100.
             */
            percent?: number;
            /**
             * Format: int64
             * @description The number of the current step.
             */
            step?: number;
            /**
             * Format: int64
             * @description The total number of steps.
             */
            steps?: number;
        };
        Queue: {
            /**
             * Format: int64
             * @description The number of jobs that are pending, dispatched or running, or that wait for an earlier job with their ordering key. Waiting jobs do not count while the queue is paused. Delayed, retrying and suspended jobs count once they are due.
             */
            backlog: number;
            /**
             * Format: int64
             * @description The number of jobs that completed in the last minute. The one-minute window can lag by up to ten seconds.
             */
            completedLastMinute: number;
            /** @description The number of jobs in each state. States with no jobs are omitted. */
            counts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out in the last minute. The one-minute window can lag by up to ten seconds.
             */
            failedLastMinute: number;
            /**
             * Format: int64
             * @description The number of pending jobs that no agent can run, according to the health check no_agent. Present only in queue lists.
             */
            jobsWithoutAgent?: number;
            /** @description The limit that applies to the whole queue. Omitted if none is declared. */
            limit?: components["schemas"]["QueueLimit"];
            name: string;
            /** @description The queue's namespace. It is "" for the default namespace. */
            namespace?: string;
            /**
             * Format: date-time
             * @description When the oldest pending job became ready. Absent if no job is pending. It can also be absent in long lists, because a request looks up this timestamp for at most 200 entries.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldestWaitingAt?: string;
            /**
             * Format: int64
             * @description The number of tenants that are not listed.
             */
            omittedTenants?: number;
            /**
             * Format: int64
             * @description The number of job types that are not listed.
             */
            omittedTypes?: number;
            paused: boolean;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            pausedAt?: string;
            /** @description The identity that paused the queue. */
            pausedBy?: string;
            /**
             * Format: date-time
             * @description When the pause expires. Omitted if it is indefinite.
             * @example 2027-01-31T08:00:00.000Z
             */
            pausedUntil?: string;
            /** @description The reason for the pause. */
            reason?: string;
            /** @description How long the queue's finished jobs are kept. If omitted, the namespace's retention applies. */
            retention?: components["schemas"]["Retention"];
            /** @description Up to 100 tenants of the queue, in the order in which the fair queue will serve them. Omitted in queue lists. */
            tenants?: components["schemas"]["TenantStatus"][];
            /** @description Statistics for up to 100 job types, starting with the type that has the most waiting and running jobs. Omitted in queue lists. */
            types?: components["schemas"]["TypeStats"][];
            /** @description True if the queue does not exist: it has no jobs and no settings, or was deleted. Queue lists omit such queues. */
            unused?: boolean;
        };
        QueueLimit: {
            /**
             * Format: int64
             * @description The maximum number of the queue's jobs that run at the same time, across all agents.
             */
            concurrency?: number;
            /** @description The key of the declared limit: queue:NAME, or a pattern such as queue:*. */
            key: string;
            /** @description The maximum rate at which the queue's jobs start, across all agents. */
            rate?: components["schemas"]["RateLimit"];
            /**
             * Format: int64
             * @description The queue's share of each agent's slots, relative to the default weight of 1.
             */
            weight?: number;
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
            per?: string;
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
        RateLimit: {
            /**
             * Format: int64
             * @description The number of units that jobs can consume in a single burst after an idle period. By default, jobs start at evenly spaced intervals.
             */
            burst?: number;
            /**
             * Format: int64
             * @description The number of units available in each period. A job consumes its units when it starts.
             */
            n: number;
            /**
             * @description The length of the period.
             * @example 1h30m
             */
            per: string;
        };
        Reason: {
            /** @description Classifies the reason, such as queue_paused or finished. Later versions may add kinds. */
            kind: string;
            /** @description The same sentence, split around its actions and commands. Omitted if it has none. */
            parts?: components["schemas"]["AdvicePart"][];
            /** @description The other resource that the reason is about, if any, such as the paused queue. */
            subject?: components["schemas"]["Subject"];
            /** @description The whole sentence. */
            text: string;
        };
        ResourceUsage: {
            /**
             * Format: int64
             * @description The number of free units that are held for a waiting job, which needs more than are free.
             */
            held: number;
            /** @example gpu */
            name: string;
            /**
             * Format: int64
             * @description The number of units that the agent has.
             */
            units: number;
            /**
             * Format: int64
             * @description The number of units that the agent's attempts take.
             */
            used: number;
        };
        Retention: {
            /**
             * @description How long to keep jobs in the cancelled state. If omitted, the period is inherited from a broader retention policy.
             * @example 1h30m
             */
            cancelled?: string;
            /**
             * @description How long to keep jobs in the completed state. If omitted, the period is inherited from a broader retention policy.
             * @example 1h30m
             */
            completed?: string;
            /**
             * @description How long to keep jobs in the expired state. If omitted, the period is inherited from a broader retention policy.
             * @example 1h30m
             */
            expired?: string;
            /**
             * @description How long to keep jobs in the failed state. If omitted, the period is inherited from a broader retention policy.
             * @example 1h30m
             */
            failed?: string;
            /**
             * @description How long to keep jobs in the timed_out state. If omitted, the period is inherited from a broader retention policy.
             * @example 1h30m
             */
            timed_out?: string;
        };
        RetryPolicy: {
            /**
             * @description How the delay grows. The default is exponential.
             * @enum {string}
             */
            backoff?: "exponential" | "linear" | "fixed" | "list";
            /** @description The delay before each retry, for list backoff. The last delay is repeated for any further retries. */
            delays?: string[];
            /** @description Never retry the errors that match one of these patterns, even if they match the on field. */
            except?: string[];
            /**
             * @description The first delay. The default is 1s.
             * @example 1h30m
             */
            initial?: string;
            /**
             * @description The longest delay. The default is 10m.
             * @example 1h30m
             */
            max?: string;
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
        Rollback: {
            /** @description True once the outcome of every step is known, or an operator has ordered the rollback. The blocks can then no longer continue. */
            decided?: boolean;
            /** @description The job's error after the rollback. */
            error?: components["schemas"]["Failure"];
            /**
             * @description The job's state after the rollback. If it is pending, only the abandoned blocks are rolled back.
             * @enum {string}
             */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
        };
        RolledBackSaga: {
            /**
             * Format: int64
             * @description The number of steps that had finished when the rollback ended.
             */
            after?: number;
            /** @description Whether the handler caught the block's error and continued. */
            caught?: boolean;
            /** @description The name of the block. */
            name: string;
            /** @description Names the block's steps in the order in which they began, and then the steps of their compensations. */
            steps?: string[];
            /** @description Names the steps whose compensations ran, in the order in which they ran. */
            undone?: string[];
        };
        RolloutTarget: {
            /** @description The agent's ID. */
            agent: string;
            /**
             * Format: int64
             * @description The batch in which the target last started or, if it is pending, is expected to start. Batches are numbered from 1.
             */
            batch?: ID;
            /** @description Why the target has not succeeded. */
            error?: components["schemas"]["RunError"];
            /**
             * Format: int64
             * @description The target's job, if the step runs one job per agent.
             */
            job?: ID;
            /** @description One of running, restored or failed. Absent unless a rollback has reached the target and had something to undo. */
            rollback?: string;
            /** @description Why the target could not be restored. */
            rollbackError?: components["schemas"]["RunError"];
            /**
             * Format: int64
             * @description The job that restores the target, if its rollback is a single job.
             */
            rollbackJob?: number;
            /**
             * Format: int64
             * @description The child run that restores the target, if its rollback is not a single job.
             */
            rollbackRun?: number;
            /**
             * Format: int64
             * @description The target's child run, if the step runs several steps or a workflow per agent.
             */
            run?: ID;
            /** @description One of pending, waiting (for the agent to connect) or running; afterward succeeded, failed, unreachable, skipped or unknown. */
            state: string;
        };
        RolloutTargets: {
            /** @description The ID of the step. */
            step: string;
            /** @description The targets, in their planned order. The list is empty until the step starts. */
            targets: components["schemas"]["RolloutTarget"][];
            /**
             * @description How long the step, or its rollback, waits for an offline agent whose work has started.
             * @example 1h30m
             */
            unreachableAfter?: string;
        };
        Run: {
            /** @description Set if the run works on one target of a step with an "agents" field. Its jobs and calls then go to that agent, unless their step has "pin: false". */
            agent?: components["schemas"]["RunAgent"];
            /** @description Whether a step of the run, or of one of its loops, is waiting for approval. */
            awaitingApproval?: boolean;
            /** @description Whether the overlap policy of the run's schedule keeps the run pending until the schedule's earlier runs have finished. */
            awaitsTurn?: boolean;
            /** @description The trigger that started the run. Omitted if a client started it directly. */
            cause?: components["schemas"]["RunCause"];
            /** @description Set if the parent run or a user has asked this finished run to roll back, or to repeat the compensations that failed. */
            compensationRequested?: boolean;
            /** @description Runs with the same key share the workflow's concurrency limit. */
            concurrencyKey?: string;
            /**
             * Format: date-time
             * @description The time at which the run was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            createdAt: string;
            /** @description The identity that started the run. A run that a step starts inherits it. For an event trigger or a signed webhook, it is the workflow's identity. */
            createdBy?: string;
            /**
             * Format: date-time
             * @description The time at which the run times out. Omitted if it has no timeout.
             * @example 2027-01-31T08:00:00.000Z
             */
            deadline?: string;
            /** @description The error that prevented the run from completing. */
            error?: components["schemas"]["RunError"];
            /** @description The triggering event of a run that was created as failed, because the event was invalid or a quota was full. Omitted for every other run. */
            event?: unknown;
            /**
             * Format: date-time
             * @description The time at which the run most recently finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finishedAt?: string;
            /** @description All steps of the workflow definition. Present only if the graph parameter was set. */
            graph?: components["schemas"]["WorkflowStep"][];
            /**
             * Format: int64
             * @description The run's ID, which is lower than the IDs of its jobs.
             */
            id: ID;
            /** @description The idempotency key with which the run was created. */
            idempotencyKey?: string;
            /** @description The identities other than createdBy that caused the run or chose its input. They cannot approve a step unless it has allowSelf. */
            initiators?: string[];
            /** @description The run's input, with defaults applied. */
            input?: unknown;
            /** @description If this run is one iteration of a loop, the ID of the loop step. Omitted if the run executes a whole workflow. */
            loopStep?: string;
            /** @description The namespace of the run and its jobs. Omitted for the default namespace. */
            namespace?: string;
            /**
             * @description The terminal state that the run will reach. Omitted until the outcome is decided.
             * @enum {string}
             */
            outcome?: "pending" | "running" | "paused" | "stopping" | "compensating" | "finishing" | "completed" | "failed" | "cancelled" | "timed_out";
            /** @description The run's output. */
            output?: unknown;
            /** @description True if the output is too large, or comes from a job whose result was discarded. */
            outputOmitted?: boolean;
            /** @description The step of the parent run that started this run. Omitted if the run has no parent. */
            parent?: components["schemas"]["StepRef"];
            /** @description The durable step that started the run and waits for it. Omitted if there is none. */
            parentJob?: components["schemas"]["Parent"];
            /**
             * Format: date-time
             * @description The time at which the run was paused. Omitted unless it is paused. A pending run that is paused keeps the state pending until it gets its concurrency slot.
             * @example 2027-01-31T08:00:00.000Z
             */
            pausedAt?: string;
            /** @description The identity that paused the run. */
            pausedBy?: string;
            /** @description The reason that the run was paused or cancelled. */
            reason?: string;
            /**
             * @description How long the run is retained after it finishes. Defaults to the cluster's retention for completed jobs. A rollout's default is 30 days, and a longer cluster or namespace retention extends it.
             * @example 1h30m
             */
            retention?: string;
            /**
             * Format: int64
             * @description The number of times that the run was retried from the point of failure.
             */
            retries?: number;
            /** @description The identity whose permissions the run's steps use. Omitted if the workflow was saved without a token. */
            runAs?: string;
            /** @description The schedule that started the run. The run's child runs and jobs inherit the `schedule` and `tick` fields. */
            schedule?: string;
            /** @description Signals that the run has received but no step has consumed yet. */
            signals?: components["schemas"]["Signal"][];
            /**
             * Format: date-time
             * @description The time at which the run started. Omitted while it is pending.
             * @example 2027-01-31T08:00:00.000Z
             */
            startedAt?: string;
            /**
             * @description The run's state. A pending run is waiting for other runs with the same schedule or concurrency key. A paused run starts no new steps. A stopping run is waiting for its active steps to finish. A compensating run is rolling back its completed steps.
             * @enum {string}
             */
            state: "pending" | "running" | "paused" | "stopping" | "compensating" | "finishing" | "completed" | "failed" | "cancelled" | "timed_out";
            /** @description The steps that have started or were skipped, in chronological order. A compensation has the ID of the step that it rolls back, prefixed with ~. */
            steps: components["schemas"]["RunStep"][];
            /** @description Tags by which you can filter runs. */
            tags?: string[];
            /**
             * Format: date-time
             * @description The planned time of the schedule's tick. Omitted if the schedule was run manually.
             * @example 2027-01-31T08:00:00.000Z
             */
            tick?: string;
            /** @description The name to display: the workflow's name, or what an ad hoc rollout does, such as "rollout: uptime". */
            title?: string;
            /** @description The W3C trace context in which the run was started. */
            traceparent?: string;
            /** @description Lists which of resume, rollback, delete and retry the run's state does not allow. If a retry is allowed, it can also list retry_from:STEP for the first 100 steps. Present only with the graph. */
            unavailable?: string[];
            /**
             * Format: int64
             * @description The workflow version, which stays the same for the life of the run.
             */
            version: number;
            /** @description The steps that are waiting for an approval or a signal, including steps inside loops. Lists up to 20 approvals and 20 signals from the first 1,000 running iterations. Present only if the graph parameter was set. */
            waiting?: components["schemas"]["WaitingStep"][];
            /** @description The first 16 distinct warnings of the run's jobs. Those of a child run or a loop iteration are added when it finishes. */
            warnings?: components["schemas"]["RunWarning"][];
            /** @description The name of the workflow. */
            workflow: string;
        };
        RunAgent: {
            id: string;
            /** @description The agent's labels when its work started. */
            labels?: {
                [key: string]: string;
            };
        };
        RunCause: {
            /** @description Identifies the tick, event or webhook delivery. */
            id?: string;
            /** @description The kind of trigger: schedule, event, webhook or run. */
            kind?: string;
            /** @description The name of the schedule or trigger, or the ID of the step. */
            name?: string;
        };
        RunError: {
            /** @description The ID of the target on which the step failed, if it is in a step with an "agents" field. */
            agent?: string;
            /** @description Lists other kinds that error patterns match, such as the base classes of an exception. */
            baseKinds?: string[];
            /**
             * Format: int64
             * @description The exit code of the process that failed, if any.
             */
            exitCode?: number;
            /**
             * Format: int64
             * @description The status code of the HTTP response that caused the error, if any.
             */
            httpStatus?: number;
            /**
             * Format: int64
             * @description The number of the item that failed in the innermost loop, starting at 1.
             */
            item?: number;
            /** @description A machine-readable error kind. */
            kind: string;
            /** @description A human-readable error message. */
            message: string;
            /**
             * @description The minimum delay before the step is retried, if a response or handler requested one.
             * @example 1h30m
             */
            retryAfter?: string;
            /** @description The ID of the step that failed. */
            step?: string;
        };
        RunExplanation: {
            /** @description Sentences that explain why the run is unfinished and what you can do, or how it finished. */
            reasons: components["schemas"]["Reason"][];
            /**
             * @description The run's current state.
             * @enum {string}
             */
            state: "pending" | "running" | "paused" | "stopping" | "compensating" | "finishing" | "completed" | "failed" | "cancelled" | "timed_out";
        };
        RunItem: {
            /**
             * Format: int64
             * @description The ID of the child run that processes the item.
             */
            child?: ID;
            /** @description The error that prevented the item from completing. */
            error?: components["schemas"]["RunError"];
            /**
             * Format: date-time
             * @description The time at which the item finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finishedAt?: string;
            /**
             * Format: int64
             * @description The loop item's number, starting at 1. Omitted if the step is not a loop.
             */
            item?: number;
            /**
             * Format: int64
             * @description The ID of the job that processes the item.
             */
            job?: ID;
            /** @description The item's output. */
            output?: unknown;
            /** @description True if the output is too large, or comes from a job whose result was discarded. */
            outputOmitted?: boolean;
            /**
             * Format: int64
             * @description The run's ID.
             */
            run: ID;
            /**
             * @description The item's state.
             * @enum {string}
             */
            state: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /** @description The step's ID. */
            step: string;
        };
        RunStep: {
            /**
             * Format: int64
             * @description The number of the selected branch, starting at 1. In a race, this is the winning branch.
             */
            branch?: number;
            /**
             * Format: int64
             * @description The number of the catch handler that was selected for the step's failure, starting at 1.
             */
            catch?: number;
            /** @description The error that the catch handler handles. */
            caughtError?: components["schemas"]["RunError"];
            /**
             * Format: int64
             * @description The number of times that the step has failed since it last succeeded.
             */
            consecutiveFailures?: number;
            /** @description The error that prevented the step from completing. */
            error?: components["schemas"]["RunError"];
            /**
             * Format: date-time
             * @description The time at which the step finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finishedAt?: string;
            /** @description The step's ID in the workflow definition. */
            id: string;
            /** @description The progress of a loop step. */
            items?: components["schemas"]["LoopProgress"];
            /**
             * Format: int64
             * @description The ID of the job that executes the step.
             */
            job?: ID;
            /**
             * @description The step's result before its `finally` steps ran. The step stays in the running state until its `finally` steps have finished.
             * @enum {string}
             */
            outcome?: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /** @description The step's output. */
            output?: unknown;
            /** @description True if the output is too large to include in the run. The step's job or child run has the full value. */
            outputOmitted?: boolean;
            /** @description The reason that the step was skipped or is waiting. */
            reason?: string;
            /**
             * Format: int64
             * @description The number of completed repetitions of a step with a repeat field.
             */
            repetitions?: number;
            /**
             * Format: int64
             * @description The ID of the child run that executes the step.
             */
            run?: ID;
            /** @description The name of the signal that a wait step waits for. */
            signal?: string;
            /**
             * Format: int64
             * @description The number of times that the step has been started.
             */
            startCount?: number;
            /**
             * Format: date-time
             * @description The time at which the step started.
             * @example 2027-01-31T08:00:00.000Z
             */
            startedAt?: string;
            /**
             * @description The step's state. A waiting step is waiting for a timer, a signal, an event or an approval.
             * @enum {string}
             */
            state: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /** @description The durable steps that the job's handler recorded while executing this workflow step. Lists up to about 70 steps, without their results. Includes any wait in progress. */
            steps?: components["schemas"]["Steps"];
            /**
             * @description The state in which the step will finish after being asked to stop. It is zero if the step was not asked to stop.
             * @enum {string}
             */
            stopping?: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /**
             * Format: date-time
             * @description The time at which the step stops waiting or times out.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
            /** @description The votes cast on an approval step. */
            votes?: components["schemas"]["Vote"][];
        };
        RunWarning: {
            /**
             * Format: int64
             * @description The ID of the step's first job with this warning.
             */
            job: ID;
            /** @description The text of the warning. */
            message: string;
            /** @description Whether other jobs of the step had the same warning. */
            repeated?: boolean;
            /** @description The ID of the job's step, in the run that created the job. */
            step: string;
        };
        SagaOutcome: {
            /** @description Names the other steps whose functions or children have not finished. */
            running?: string[];
            /** @description Names the steps whose work is done and has not been undone. It includes a step that has completed only some of its children. */
            standing?: string[];
            /** @description Names the steps whose compensations have completed, in that order. */
            undone?: string[];
            /** @description Names the steps that have not completed, but may have done their work. */
            unknown?: string[];
        };
        SagaStep: {
            /**
             * Format: int64
             * @description The number of steps that had finished when this one began.
             */
            after?: number;
            /** @description True until the compensation that the handler builds from the step's result is stored. */
            awaitsCompensation?: boolean;
            /**
             * Format: int64
             * @description The number of that call.
             */
            call?: number;
            /** @description The job type of the stored compensation. Omitted if there is none. */
            compensation?: string;
            /** @description The name of the step whose child is the compensation. Omitted until it starts. */
            compensationStep?: string;
            /** @description Whether the step's function, or the children that it needed, have succeeded. */
            completed?: boolean;
            /**
             * Format: int64
             * @description The fencing token of the attempt whose call of the step's function has not reported yet.
             */
            fence?: ID;
            /** @description Whether one of the step's children has completed. */
            hasCompletedChild?: boolean;
            /** @description Whether a call or a child may have done its work without succeeding: it crashed, timed out, was cancelled while it ran, or failed with an error that is not permanent. */
            interrupted?: boolean;
            /** @description The name of the step. */
            name: string;
            /** @description Whether the handler has declared that the step changes nothing. */
            noEffect?: boolean;
            /** @description The name of the block. */
            saga: string;
            /** @description Whether the compensation has completed. */
            undone?: boolean;
            /**
             * Format: int64
             * @description The number of the step's children that have not finished.
             */
            unfinishedChildren?: number;
        };
        Sagas: {
            /** @description Names the blocks whose errors the handler has caught. They are rolled back before it continues. */
            abandoned?: string[];
            /** @description True while a cancellation waits for the running steps to finish. */
            cancelRequested?: boolean;
            /** @description The finished and rolled-back blocks that have left work in place, or may have. It is limited to the latest 100 blocks and 1,000 steps. */
            closed?: components["schemas"]["ClosedSaga"][];
            /**
             * Format: int64
             * @description The number of earlier blocks that `closed` and `outcome` omit.
             */
            moreClosed?: number;
            /** @description Lists the steps of all blocks by what has become of their work. Omitted if its lists would be empty. */
            outcome?: components["schemas"]["SagaOutcome"];
            /** @description Present from the start of a rollback to its end. If the job has finished, the rollback has stopped. */
            rollback?: components["schemas"]["Rollback"];
            /** @description The blocks whose rollbacks are complete. */
            rolledBack?: components["schemas"]["RolledBackSaga"][];
            /** @description The function and child steps of the unfinished blocks, in the order in which they began. */
            steps?: components["schemas"]["SagaStep"][];
        };
        Schedule: {
            /**
             * Format: date-time
             * @description The time from which intervals are measured.
             * @example 2027-01-31T08:00:00.000Z
             */
            anchor: string;
            /** @description The policy for ticks that could not fire on time. */
            catchUp: components["schemas"]["CatchUp"];
            /** @description A one-line description of a job of a built-in type, such as its command line or its HTTP method and URL. Omitted for other types and for workflows. */
            command?: string;
            /**
             * Format: date-time
             * @description The time at which the schedule was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            createdAt: string;
            /** @description A human-readable description. */
            description?: string;
            /**
             * Format: date-time
             * @description The schedule has no ticks at or after this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: string;
            /** @description Dates and weekly time windows in which the schedule does not fire. */
            exclude?: string[];
            /** @description The expressions that define when the schedule fires. A time that matches several expressions fires only once. */
            expressions: string[];
            /** @description True if the schedule has failed since its last success, has missed its latest tick, or is overdue, hung or blocked. */
            failing?: boolean;
            /** @description The host label, agent ID or agent name that the job template requires. Omitted if the schedule is not tied to one host. */
            host?: string;
            /**
             * Format: int64
             * @description The schedule's ID. IDs increase in creation order.
             */
            id: ID;
            /** @description Names the fields of the template that the schedule does not set. They show the current defaults of the job type, or the options of its task. */
            inherited?: string[];
            /** @description The input for each run of the workflow. */
            input?: unknown;
            /**
             * @description Delays each tick by a pseudorandom amount less than this duration. The delay is deterministic for a given tick.
             * @example 1h30m
             */
            jitter?: string;
            /**
             * @description The run time of the latest finished job or run that has one.
             * @example 1h30m
             */
            lastDuration?: string;
            /**
             * Format: int64
             * @description The ID of the most recent job or run that the schedule created.
             */
            lastJob?: ID;
            /**
             * Format: date-time
             * @description The planned time of the most recent tick that created a job or run.
             * @example 2027-01-31T08:00:00.000Z
             */
            lastTick?: string;
            /** @description The schedule's name. */
            name: string;
            /** @description The namespace of the schedule and its jobs. Omitted for the default namespace. */
            namespace?: string;
            /**
             * Format: date-time
             * @description The planned time of the next tick. Omitted if there are no more ticks or the schedule is paused indefinitely.
             * @example 2027-01-31T08:00:00.000Z
             */
            nextAt?: string;
            /**
             * Format: int64
             * @description The number of the schedule's jobs or runs that have not finished.
             */
            open: number;
            /** @description The IDs of the 100 most recent unfinished jobs or runs, oldest first. */
            openJobs?: ID[];
            /** @description How the schedule's jobs or runs have ended. Omitted until the first tick or manual run. */
            outcomes?: components["schemas"]["ScheduleOutcomes"];
            /** @description Whether a tick should have been recorded by now. The health report gives the cause. */
            overdue?: boolean;
            /**
             * @description The policy for a tick that is due while earlier jobs of the schedule are unfinished.
             * @enum {string}
             */
            overlap: "allow" | "skip" | "queue_one" | "cancel_running";
            /** @description The reason that the schedule was paused. */
            pauseReason?: string;
            /** @description Whether the schedule is paused. */
            paused: boolean;
            /**
             * Format: date-time
             * @description The time at which the schedule was paused.
             * @example 2027-01-31T08:00:00.000Z
             */
            pausedAt?: string;
            /** @description The identity that paused the schedule. Omitted if no token was used. */
            pausedBy?: string;
            /**
             * Format: date-time
             * @description The time at which the schedule resumes automatically. Omitted if the pause is indefinite.
             * @example 2027-01-31T08:00:00.000Z
             */
            pausedUntil?: string;
            /** @description The schedule's own pause and its maintenance windows, oldest first. The schedule is paused until all of them have ended. The other pause fields describe the one that lasts longest. */
            pauses?: components["schemas"]["SchedulePause"][];
            /**
             * Format: date-time
             * @description The planned time of the tick that is waiting for earlier jobs or runs to finish.
             * @example 2027-01-31T08:00:00.000Z
             */
            queued?: string;
            /** @description The warning that explains why the schedule's job or run would be rejected, if any. */
            rejection?: string;
            /**
             * Format: int64
             * @description Changes when the schedule is edited, paused or resumed, but not when it fires. The ETag starts with this value.
             */
            revision: number;
            /** @description The identity that is responsible for the schedule's jobs and runs. If omitted, the identity in updatedBy is responsible. */
            runAs?: string;
            /**
             * Format: date-time
             * @description The schedule has no ticks before this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            start?: string;
            /**
             * @description The schedule's state: active, paused or ended. A schedule has ended if it is not paused and has no future or queued ticks.
             * @enum {string}
             */
            state: "active" | "paused" | "ended";
            /** @description A plain-English description of when the schedule fires. */
            summary: string;
            /** @description The job that each tick creates. */
            template?: components["schemas"]["Template"];
            /** @description The number of ticks by outcome. */
            ticks: components["schemas"]["TickCounts"];
            /** @description The IANA time zone in which the expressions are evaluated. */
            timezone: string;
            /**
             * Format: date-time
             * @description The time at which the definition was last changed.
             * @example 2027-01-31T08:00:00.000Z
             */
            updatedAt: string;
            /** @description The identity that last changed the definition. */
            updatedBy?: string;
            /** @description Warnings about potentially surprising behavior of the schedule. Omitted in schedule lists. */
            warnings?: string[];
            /** @description The workflow that each tick starts, instead of creating a job. */
            workflow?: string;
        };
        ScheduleOutcomes: {
            /**
             * Format: int64
             * @description The number of failures that were planned after the last success. Every state except completed and cancelled is a failure.
             */
            consecutiveFailures: number;
            /** @description The run times of the last 30 successes, most recently finished first. It is cleared when the schedule's job type or workflow changes. */
            durations?: string[];
            /**
             * Format: date-time
             * @description When consecutiveFailures last rose above zero. Absent while it is zero.
             * @example 2027-01-31T08:00:00.000Z
             */
            failingSince?: string;
            /**
             * Format: int64
             * @description The total number of failures, including those that were retried later.
             */
            failures: number;
            /** @description The first 256 bytes of the summary of the error of lastFailure. */
            lastError?: string;
            /** @description The failure with the latest planned time. */
            lastFailure?: components["schemas"]["ScheduleResult"];
            /**
             * Format: date-time
             * @description The planned time of the last tick in overrunTicks.
             * @example 2027-01-31T08:00:00.000Z
             */
            lastOverrun?: string;
            /** @description The successful result with the latest planned time. */
            lastSuccess?: components["schemas"]["ScheduleResult"];
            /**
             * Format: date-time
             * @description The planned time of the first tick in missedTicks.
             * @example 2027-01-31T08:00:00.000Z
             */
            missedSince?: string;
            /**
             * Format: int64
             * @description The number of missed or unknown ticks since the schedule last created a job or run.
             */
            missedTicks?: number;
            /**
             * Format: date-time
             * @description The schedule has had unfinished jobs or runs continuously since this time. Absent if it has none.
             * @example 2027-01-31T08:00:00.000Z
             */
            openSince?: string;
            /**
             * Format: date-time
             * @description The planned time of the first tick in overrunTicks.
             * @example 2027-01-31T08:00:00.000Z
             */
            overrunSince?: string;
            /**
             * Format: int64
             * @description The number of ticks that were due while an earlier job or run was unfinished. It is reset when a job or run finishes in time.
             */
            overrunTicks?: number;
            /** @description The 10 results with the latest planned times, newest first. When a retried job or run finishes, its result is replaced. */
            recent?: components["schemas"]["ScheduleResult"][];
            /**
             * Format: int64
             * @description The total number of successful results.
             */
            successes: number;
        };
        SchedulePause: {
            /**
             * Format: date-time
             * @description When the pause started.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The identity that requested the pause. Omitted if no token was used. */
            by?: string;
            /** @description The reason given for the pause. */
            reason?: string;
            /**
             * Format: date-time
             * @description When the pause expires. Omitted if it is indefinite.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
            /** @description The name of the maintenance window. Omitted for the schedule's own pause. */
            window?: string;
        };
        SchedulePreview: {
            /** @description The upcoming ticks, in order. If there are fewer than requested, the schedule has no further ticks. */
            next: components["schemas"]["PlannedTime"][];
            /** @description The expressions, with month names, weekday names and hashed (H) values replaced by numbers. */
            normalized: string[];
            /** @description A plain-English description of when the schedule would fire. */
            summary: string;
            /** @description Warnings about potentially surprising behavior of the schedule. */
            warnings: string[];
        };
        ScheduleResult: {
            /**
             * @description The run time of the job or run. Absent for a retried run.
             * @example 1h30m
             */
            duration?: string;
            /**
             * Format: date-time
             * @description When the job or run finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finishedAt: string;
            /**
             * Format: int64
             * @description The ID of the job, which may have been deleted since.
             */
            job?: ID;
            /** @description True if the schedule was run manually. */
            manual?: boolean;
            /**
             * Format: date-time
             * @description The planned time of the tick. For a manual run, this is the time of the request.
             * @example 2027-01-31T08:00:00.000Z
             */
            plannedAt: string;
            /**
             * Format: int64
             * @description The ID of the run, which may have been deleted since.
             */
            run?: ID;
            /**
             * @description The final state of the job or run, or rejected if the tick could not create one.
             * @enum {string}
             */
            state: "completed" | "failed" | "timed_out" | "expired" | "cancelled" | "rejected";
            /** @description True if the job has a warning. */
            warning?: boolean;
        };
        Signal: {
            /**
             * Format: date-time
             * @description When the signal was received.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The identity that sent the signal. */
            by?: string;
            /** @description The name of the signal. */
            name: string;
            /** @description The JSON value sent with the signal. */
            payload: unknown;
        };
        StartRunResult: {
            /** @description True if a run with this idempotency key already existed. */
            existing?: boolean;
            /**
             * Format: int64
             * @description The ID of the run.
             */
            id?: ID;
            /** @description The error, if the run was not started. */
            problem?: components["schemas"]["Problem"];
        };
        Step: {
            /**
             * Format: int64
             * @description The number of the latest step whose outcome the handler had received when it began this one.
             */
            after?: number;
            /**
             * Format: date-time
             * @description When the step finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /**
             * Format: int64
             * @description The number of times that the step's function ran to its end. Omitted if it was not retried.
             */
            attempts?: number;
            /** @description Whether the child returned bytes, in which case result is a base64 string. */
            binary?: boolean;
            /** @description Counts the children of an invoke, map or race. */
            children?: components["schemas"]["Children"];
            /** @description Identifies the step's input. Its format depends on the SDK. */
            digest?: string;
            /**
             * Format: int64
             * @description Part of the idempotency key of a failed function, which a manual retry keeps.
             */
            epoch?: number;
            /** @description The step's final failure. For a wait that received no signal, the kind is `timeout`. */
            error?: components["schemas"]["Failure"];
            /** @description Step, sleep, wait, invoke, map, race, detach or compensation. */
            kind: string;
            /** @description The name of the step. */
            name: string;
            /**
             * Format: int64
             * @description The step's position in the order of finishing, starting at 1.
             */
            number: number;
            /**
             * Format: int64
             * @description The attempt in which the job's kept output ended when the step's function succeeded. A retry from the next step replaces the output after that point. Omitted if the job had no output.
             */
            outputAttempt?: number;
            /**
             * Format: int64
             * @description The size of that attempt's kept output at the time.
             */
            outputSize?: number;
            /** @description The name of the step with the preceding number. Omitted for the steps in a job's `done` list. */
            previous?: string;
            /** @description The value that the step or its child returned, the payload of its signal, or the ID of its detached job or run. Omitted for a sleep, a map and a failure. */
            result?: unknown;
            /** @description The name of the signal that a wait was for, or that won a race. */
            signal?: string;
            /**
             * Format: date-time
             * @description When the step began.
             * @example 2027-01-31T08:00:00.000Z
             */
            startedAt: string;
        };
        StepRef: {
            /**
             * Format: int64
             * @description The loop item's number, starting at 1. Omitted if the step is not a loop.
             */
            item?: number;
            /**
             * Format: int64
             * @description The run's ID.
             */
            run: ID;
            /** @description The step's ID. */
            step: string;
        };
        StepRetry: {
            /**
             * Format: int64
             * @description The number of attempts so far, including those that were snoozed.
             */
            attempts: number;
            /**
             * Format: int64
             * @description Part of the step's idempotency key.
             */
            epoch?: number;
            /** @description The error of the last attempt. A long message is truncated. */
            error?: components["schemas"]["Failure"];
            /**
             * Format: int64
             * @description The number of attempts that count toward the step's maxAttempts.
             */
            failures: number;
        };
        StepWait: {
            /**
             * Format: int64
             * @description As in a finished step.
             */
            after?: number;
            /** @description Set if the step's function has failed, and runs again at `until`. */
            retry?: components["schemas"]["StepRetry"];
            /** @description The name of the awaited signal. Omitted if the step is only sleeping. */
            signal?: string;
            /**
             * Format: date-time
             * @description When the sleep or wait began.
             * @example 2027-01-31T08:00:00.000Z
             */
            startedAt: string;
            /** @description The name of the waiting step. */
            step: string;
            /**
             * Format: date-time
             * @description When the sleep ends or the wait for the signal times out. Omitted if there is no deadline.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
        };
        Steps: {
            /** @description Unfinished sleeps and waits that the handler was not waiting for when the job was last suspended. They keep their deadlines, but do not wake the job. */
            abandonedWaits?: components["schemas"]["StepWait"][];
            /** @description The invoke, map and race steps that have no final outcome yet. */
            childSteps?: components["schemas"]["ChildStep"][];
            /** @description Set if the handler has asked to clean up when the job is cancelled. */
            cleanup?: components["schemas"]["Cleanup"];
            /**
             * Format: int64
             * @description The number of times that the job has continued as new.
             */
            continuations?: number;
            /** @description The first finished steps, in order, up to about 32 KiB. GET /v1/jobs/{id}/steps lists all. */
            done?: components["schemas"]["Step"][];
            /**
             * Format: int64
             * @description The number of finished steps that follow those in `done`.
             */
            more?: number;
            /** @description The state of the job's saga blocks. Omitted if there are none. */
            sagas?: components["schemas"]["Sagas"];
            /** @description Signals that have been received but not yet consumed by a step. */
            signals?: components["schemas"]["Signal"][];
            /** @description True from the time an attempt ends because of `waits` until the next attempt begins. */
            suspended?: boolean;
            /** @description The sleeps and waits that have started and not yet ended, and the steps that wait for a retry. */
            waits?: components["schemas"]["StepWait"][];
        };
        Subject: {
            /**
             * Format: int64
             * @description The resource's ID. Omitted for resources that are identified by name.
             */
            id?: ID;
            /** @description The kind of resource, or custom for a custom event. */
            kind: string;
            /** @description The resource's name, if it has one. For a run, this is the name of its workflow. For a custom event, it is the subject that the sender chose. */
            name?: string;
            /** @description The resource's namespace. Omitted for cluster-wide resources. */
            namespace?: string;
        };
        Template: {
            /**
             * Format: int64
             * @description The ID of the batch that the job belongs to. The batch must be open when the job is submitted.
             */
            batch?: ID;
            /** @description Merges submissions into one job whose payload is the list of their payloads. The other fields come from the first submission. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlationId?: string;
            /** @description The identity that is responsible for the job: its submitter, or the identity that its schedule or workflow runs as. Omitted on a node without tokens. */
            createdBy?: string;
            /** @description Delays the job until submissions with the same debounce key stop arriving. Each submission restarts the delay, which is set by debounce.wait. Only the last submission runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /**
             * @description How long after its tick the job may run.
             * @example 1h30m
             */
            delay?: string;
            /** @description Makes the job wait for other jobs to finish. You can pass just a list of job IDs. */
            dependsOn?: components["schemas"]["Dependencies"];
            /**
             * Format: date-time
             * @description The job expires if it has not started by this time. Use it instead of expiresIn.
             * @example 2027-01-31T08:00:00.000Z
             */
            expiresAt?: string;
            /**
             * @description The job expires if it has not started within this time after its tick.
             * @example 1h30m
             */
            expiresIn?: string;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairnessKey?: string;
            /** @description An expression that computes the job's fairness key. It works like the keyFrom field in concurrency and rate limits. */
            fairnessKeyFrom?: string;
            /** @description Repeating a submission with the same key and body returns the original job, for as long as that job is retained. Reusing the key with a different body returns 422. You can also send the key in the Idempotency-Key header. */
            idempotencyKey?: string;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow or a waiting parent creates it, and 1 for an exec job without a retry policy.
             */
            maxAttempts: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            onFailure?: string;
            /** @description Jobs with the same ordering key in a namespace run one at a time, in the order in which they were accepted. A job keeps its place until it finishes. Cannot be combined with dependsOn, debounce, collect or a replacing unique. */
            orderingKey?: string;
            /** @description An expression that computes the job's ordering key. It works like the keyFrom field in concurrency and rate limits. */
            orderingKeyFrom?: string;
            /** @description Any JSON value. It is the same for every tick. The handler also receives the schedule's name and the planned time. */
            payload?: unknown;
            /** @description The payload as base64-encoded bytes, instead of the payload field. */
            payloadBytes?: Buffer;
            /** @description How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. */
            placement?: string;
            /**
             * Format: int64
             * @description Jobs with a higher priority run first. Jobs with the same priority run in order of arrival.
             */
            priority: number;
            /** @description The queue. A queue is created automatically when its first job is submitted. */
            queue: string;
            /** @description Rate limits, which cap how often jobs with the same key start. */
            rate?: components["schemas"]["Rate"][];
            /** @description A selector for the agents that may run the job. It uses the same syntax as the selector parameter of GET /v1/agents. */
            requires?: string;
            /** @description The units of named resources that each attempt takes on its agent, in addition to a slot. The job runs only on an agent that declares them. The job takes each resource that it does not name from its type or task. To do without one, ask for zero units. */
            resources?: {
                [key: string]: number;
            };
            /**
             * @description How long the job is kept after it finishes.
             * @example 1h30m
             */
            retention?: string;
            /** @description The errors to retry and the delay between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /**
             * Format: date-time
             * @description The earliest time at which the job may run.
             * @example 2027-01-31T08:00:00.000Z
             */
            runAt?: string;
            /** @description The names of the secrets that the handler needs. Only the agent that executes the job receives their values. */
            secrets?: string[];
            /** @description Tags for finding the job. */
            tags?: string[];
            /**
             * @description The time limit for each attempt. By default, there is no limit.
             * @example 1h30m
             */
            timeout?: string;
            /** @description The W3C trace context. */
            traceparent?: string;
            /** @description The job type, which selects the handler. */
            type: string;
            /** @description Prevents duplicate jobs. A tick is skipped while a duplicate exists, even if the schedule did not submit it. */
            unique?: components["schemas"]["UniquePolicy"];
            /** @description The options that the job does not take from its task: unique, debounce, collect, orderingKey or delay. The defaults of the job's type still apply. */
            without?: string[];
        };
        TenantStatus: {
            /**
             * Format: int64
             * @description The number of the tenant's jobs that are dispatched or running.
             */
            running: number;
            /** @description The tenant's fairness key. An empty string represents all jobs without one. */
            tenant: string;
            /**
             * Format: int64
             * @description The number of the tenant's jobs that are ready to run.
             */
            waiting: number;
            /** @description True if counting stopped early, so more jobs may be waiting than the `waiting` field reports. */
            waitingIsLowerBound?: boolean;
            /**
             * Format: int64
             * @description The tenant's share of dispatches, relative to the default weight of 1.
             */
            weight: number;
        };
        Tick: {
            /**
             * @description The outcome: fired (on time), caught_up (fired late), missed (too late for the catch-up policy), skipped or queued (by the overlap policy), paused, changed (the schedule's times were edited before the due tick fired), manual or backfilled. A queued tick gets a second entry when it fires.
             * @enum {string}
             */
            action: "fired" | "caught_up" | "missed" | "skipped" | "queued" | "paused" | "changed" | "manual" | "backfilled" | "unknown";
            /**
             * Format: date-time
             * @description The time at which the entry was recorded.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /**
             * Format: int64
             * @description The number of ticks that the entry covers.
             */
            count: number;
            /** @description True if counting stopped early, so the entry may cover more ticks than the count field reports. */
            countIsLowerBound?: boolean;
            /**
             * Format: int64
             * @description The ID of the job that was created. For a backfill, this is the first job.
             */
            job?: ID;
            /**
             * @description The time between the tick's planned time and when it fired. This delay includes jitter.
             * @example 1h30m
             */
            late?: string;
            /**
             * Format: date-time
             * @description The planned time of the tick, or of the first tick if the entry covers several.
             * @example 2027-01-31T08:00:00.000Z
             */
            plannedAt: string;
            /** @description A human-readable explanation of the outcome. */
            reason?: string;
            /**
             * Format: int64
             * @description The ID of the run that was started, if the schedule starts a workflow.
             */
            run?: ID;
            /**
             * Format: int64
             * @description The entry's sequence number within the schedule.
             */
            seq: number;
            /**
             * Format: date-time
             * @description The planned time of the last tick, if the entry covers several consecutive ticks.
             * @example 2027-01-31T08:00:00.000Z
             */
            through?: string;
        };
        TickCounts: {
            /**
             * Format: int64
             * @description Ticks that created a job, either on time or by catching up.
             */
            fired: number;
            /**
             * Format: int64
             * @description Ticks that were too late to fire under the catch-up policy.
             */
            missed: number;
            /**
             * Format: int64
             * @description Ticks that were due while the schedule was paused.
             */
            paused: number;
            /**
             * Format: int64
             * @description Ticks that were skipped because of unfinished jobs or a newer tick.
             */
            skipped: number;
            /**
             * Format: int64
             * @description Ticks that may have run between a backup and its restore.
             */
            unknown?: number;
        };
        TimelineRow: {
            /**
             * Format: date-time
             * @description Before this time, the slots may lack ticks or results, usually because the tick history has been truncated. Omitted if the row is complete.
             * @example 2027-01-31T08:00:00.000Z
             */
            incompleteBefore?: string;
            /** @description The schedule's name. */
            name: string;
            /**
             * Format: date-time
             * @description The planned time of the next tick, which may be after the end of the timeline.
             * @example 2027-01-31T08:00:00.000Z
             */
            nextAt?: string;
            /** @description The slots that are not empty, oldest first. */
            slots: components["schemas"]["TimelineSlot"][];
        };
        TimelineSlot: {
            /**
             * Format: date-time
             * @description The start of the slot.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /**
             * Format: int64
             * @description The number of jobs or runs that succeeded.
             */
            completed?: number;
            /**
             * Format: int64
             * @description The number of jobs or runs that failed, timed out, expired or were rejected.
             */
            failed?: number;
            /**
             * Format: int64
             * @description The ID of one of the slot's jobs, if any is known. If the slot has failures, it is one of them.
             */
            job?: ID;
            /**
             * Format: int64
             * @description The number of ticks that were too late to fire.
             */
            missed?: number;
            /**
             * Format: int64
             * @description The number of past or future ticks that fall within a pause.
             */
            paused?: number;
            /**
             * Format: int64
             * @description The number of ticks that are expected to fire.
             */
            planned?: number;
            /**
             * Format: int64
             * @description Like the job field, for a schedule that starts a workflow.
             */
            run?: ID;
            /**
             * Format: int64
             * @description The number of those jobs or runs that have not finished.
             */
            running?: number;
            /**
             * Format: int64
             * @description The number of ticks that were skipped, usually by the overlap policy.
             */
            skipped?: number;
            /**
             * Format: int64
             * @description The number of jobs or runs that were created, including manual runs and backfills.
             */
            started?: number;
            /**
             * Format: int64
             * @description The number of past ticks whose outcome has not been reported.
             */
            unknown?: number;
        };
        Twin: {
            /** @description The agent's ID. */
            agent: string;
            /** @description The state that the agent should reach. */
            desired: components["schemas"]["TwinState"];
            /** @description The desired fields that the agent is not known to have, as a JSON merge patch. Absent if and only if the twin has converged. */
            difference?: unknown;
            /** @description Why the agent could not apply its desired state (the version in the observedVersion field). Omitted if there was no error. */
            error?: string;
            /** @description The agent's namespace. Omitted for the default namespace. */
            namespace?: string;
            /**
             * Format: int64
             * @description The latest version of the desired state that the agent has applied or failed to apply since it last connected.
             */
            observedVersion?: number;
            /** @description The state that the agent last reported. */
            reported: components["schemas"]["TwinState"];
            /** @description True after the agent connects, and after a restore or recovery, until the agent has confirmed its reported state. Until then, the difference contains every desired field. */
            unconfirmed?: boolean;
        };
        TwinState: {
            /** @description The state, as a JSON object. */
            state?: unknown;
            /**
             * Format: date-time
             * @description The time of the last change.
             * @example 2027-01-31T08:00:00.000Z
             */
            updatedAt?: string;
            /** @description The identity that made the last change. Omitted if the agent made the change itself. */
            updatedBy?: string;
            /**
             * Format: int64
             * @description Increases with every change and is never reused. Send it in If-Match to make an update conditional. Omitted if the state has not been set.
             */
            version?: number;
        };
        TwinSummary: {
            /** @description The agent's ID. */
            agent: string;
            /**
             * Format: int64
             * @description The version of the desired state. Absent if no desired state is set.
             */
            desiredVersion?: number;
            /** @description True if the twin has not converged: the agent has not applied and confirmed the current desired state, or its reported state differs. */
            differs: boolean;
            /** @description The reason why the agent could not apply the desired state. */
            error?: string;
            /**
             * Format: int64
             * @description The latest version of the desired state that the agent has applied or failed to apply since it last connected.
             */
            observedVersion?: number;
            /**
             * Format: int64
             * @description The version of the reported state. Absent if the agent has not reported a state.
             */
            reportedVersion?: number;
            /**
             * Format: date-time
             * @description When the desired or reported state last changed.
             * @example 2027-01-31T08:00:00.000Z
             */
            updatedAt: string;
        };
        TypeStats: {
            /**
             * Format: int64
             * @description The number of jobs that completed in the last minute. The one-minute window can lag by up to ten seconds.
             */
            completedLastMinute: number;
            /** @description The number of jobs in each state. States with no jobs are omitted. */
            counts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out in the last minute. The one-minute window can lag by up to ten seconds.
             */
            failedLastMinute: number;
            /**
             * Format: date-time
             * @description When the oldest pending job became ready. Absent if no job is pending. It can also be absent in long lists, because a request looks up this timestamp for at most 200 entries.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldestWaitingAt?: string;
            type: string;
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
            period?: string;
            /** @description The states in which the job blocks duplicates. The default is all unfinished states. A finished job blocks duplicates only if its state is listed. */
            states?: ("scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired")[];
        };
        Vote: {
            /** @description True for an approval and false for a rejection. */
            approve: boolean;
            /**
             * Format: date-time
             * @description The time of the vote.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The identity that cast the vote. */
            by?: string;
            /** @description The form values submitted with the vote. */
            form?: unknown;
            /** @description The reason given for the vote. */
            reason?: string;
        };
        WaitingStep: {
            /**
             * Format: int64
             * @description The number of the loop's iteration, starting at 1.
             */
            iteration?: number;
            /** @description The ID of the innermost loop step that contains the step. Omitted if the step is not in a loop. */
            loop?: string;
            /** @description The message for the approvers. */
            message?: string;
            /** @description The ID of this request for an approval or a signal. Send it with the vote or signal. It changes whenever the step waits again. */
            request?: string;
            /**
             * Format: int64
             * @description The ID of the run to send the vote or signal to. For an approval inside a loop, this is the ID of the run that executes the iteration.
             */
            run: ID;
            /** @description The name of the signal. Omitted if the step is waiting for approval. */
            signal?: string;
            /** @description The step's ID. */
            step: string;
            /**
             * Format: date-time
             * @description The time at which the step stops waiting.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
            /**
             * Format: int64
             * @description The number of approvals received so far.
             */
            votes?: number;
        };
        WatchToken: {
            /**
             * Format: date-time
             * @description When the token stops working and its streams close.
             * @example 2027-01-31T08:00:00.000Z
             */
            expiresAt: string;
            /** @description The ID with which you revoke the token. It is not secret. */
            id: string;
            /** @description The token itself. The cluster stores only its hash, so you cannot read it again. */
            token: string;
        };
        Workflow: {
            /**
             * Format: date-time
             * @description The time at which the first version was saved.
             * @example 2027-01-31T08:00:00.000Z
             */
            createdAt: string;
            /** @description A human-readable description. */
            description?: string;
            /** @description Whether the workflow has triggers that start runs automatically. */
            hasTriggers?: boolean;
            /** @description The JSON Schema for the input. Absent if the workflow declares no input. */
            input?: {
                [key: string]: unknown;
            };
            /** @description The workflow's name. */
            name: string;
            /** @description The namespace of the workflow and its runs. Omitted for the default namespace. */
            namespace?: string;
            /**
             * Format: int64
             * @description Changes with every new version. The ETag starts with this value.
             */
            revision: number;
            /** @description The identity whose permissions this version uses. Omitted in workflow lists, and if the version has every permission. */
            runAs?: string;
            /** @description The number of runs in each state. States with no runs are omitted. */
            runs: {
                [key: string]: number;
            };
            /** @description The definition's original source. Omitted in workflow lists. */
            source?: string;
            /** @description The step graph. Omitted in workflow lists. */
            steps?: components["schemas"]["WorkflowStep"][];
            /** @description The most recent error that prevented a trigger from starting a run. */
            triggerError?: string;
            /**
             * Format: date-time
             * @description When that error occurred.
             * @example 2027-01-31T08:00:00.000Z
             */
            triggerErrorAt?: string;
            /**
             * Format: date-time
             * @description The time at which the latest version was saved.
             * @example 2027-01-31T08:00:00.000Z
             */
            updatedAt: string;
            /** @description The identity that saved the latest version. Omitted if no token was used. */
            updatedBy?: string;
            /**
             * Format: int64
             * @description The version of the definition. New runs use the latest version by default.
             */
            version: number;
        };
        WorkflowDiff: {
            /** @description The changes in unified diff format. Empty if the versions are identical. */
            diff: string;
            /**
             * Format: int64
             * @description The older version.
             */
            from: number;
            /**
             * Format: int64
             * @description The newer version.
             */
            to: number;
        };
        WorkflowPlan: {
            /** @description The input with defaults applied. Absent if there is no input. */
            input?: unknown;
            /** @description All steps, in definition order. */
            steps: components["schemas"]["PlannedStep"][];
            /**
             * Format: int64
             * @description The version of the workflow definition.
             */
            version: number;
        };
        WorkflowProblem: {
            /**
             * Format: int64
             * @description The column number in characters, starting at 1.
             */
            column: number;
            /**
             * Format: int64
             * @description The line number of the problem, starting at 1.
             */
            line: number;
            /** @description A description of the problem. */
            message: string;
            /** @description The path of the affected field in the definition. */
            path?: string;
        };
        WorkflowStep: {
            /** @description The approval that the step requires. */
            approval?: components["schemas"]["Approval"];
            /** @description The branch of the parent step that contains this step. */
            branch?: string;
            /** @description Whether the step is in a `finally` list, either directly or nested inside another step. The list can belong to the workflow or to a step. You cannot retry a run from a step in a `finally` list. */
            finally?: boolean;
            /** @description Whether the step has a compensation that rolls it back. */
            hasCompensation?: boolean;
            /** @description The step's ID. */
            id: string;
            /** @description The kind of step. */
            kind: string;
            /** @description Whether the step runs once for each item in a list. */
            loop?: boolean;
            /** @description The step's target, such as a job type, a workflow name or a signal name. */
            name?: string;
            /** @description The IDs of the steps that must finish before this step starts. */
            needs?: string[];
            /** @description The ID of the step that contains this step. */
            parent?: string;
            /** @description Whether the step runs a job, a workflow or nested steps once per agent. `GET /v1/runs/{id}/targets` lists the agents of such a step. */
            rollout?: boolean;
            /** @description The name of the signal that the step waits for. */
            signal?: string;
        };
        WorkflowValidation: {
            /** @description The JSON Schema for the input. Absent if the workflow declares no input. */
            input?: {
                [key: string]: unknown;
            };
            /** @description The steps that a run would execute. Present if the definition is valid and the input parameter was given. */
            plan?: components["schemas"]["PlannedStep"][];
            /** @description The validation errors and their locations. */
            problems: components["schemas"]["WorkflowProblem"][];
            /** @description The step graph. Present if the definition is valid. */
            steps?: components["schemas"]["WorkflowStep"][];
            /** @description True if the definition is valid and can be saved. */
            valid: boolean;
        };
        WorkflowVersion: {
            /**
             * Format: date-time
             * @description The time at which the version was saved.
             * @example 2027-01-31T08:00:00.000Z
             */
            createdAt: string;
            /** @description The identity that saved the version. Omitted if no token was used. */
            createdBy?: string;
            /** @description The workflow's name. */
            name: string;
            /** @description The workflow's namespace. Omitted for the default namespace. */
            namespace?: string;
            /** @description The identity whose permissions the version's steps and triggers use. If it is omitted, they have every permission. */
            runAs?: string;
            /**
             * Format: int64
             * @description The version number. Versions start at 1. After a restore or recovery, some version numbers are skipped.
             */
            version: number;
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
    "failure_handler",
    "success",
    "failure",
    "complete",
    "fence",
    "max_job_id",
    "position",
    "ids",
    "run",
    "child"
]);

/** The job states, which keep their spelling as keys. */
export const stateKeys: ReadonlySet<string> = new Set([
    "scheduled",
    "pending",
    "dispatched",
    "running",
    "completed",
    "failed",
    "timed_out",
    "cancelled",
    "expired"
]);

/** The names of fields whose keys the user chooses. Nothing inside them is converted. */
export const freeFormFields: ReadonlySet<string> = new Set([
    "args",
    "data",
    "difference",
    "event",
    "form",
    "gauges",
    "input",
    "labels",
    "metadata",
    "output",
    "payload",
    "payloads",
    "result",
    "server_labels",
    "state"
]);
