// Code generated from api/openapi.json by scripts/typegen/generate-types.sh. DO NOT EDIT.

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
        Advice: {
            /** @description The same sentence, split around its actions and commands. Omitted if it has none. */
            parts?: components["schemas"]["AdvicePart"][];
            /** @description The whole sentence. */
            text: string;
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
            connected_at: string;
            /** @description Set while the agent is cordoned and receives no new jobs. */
            cordoned?: components["schemas"]["Paused"];
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            disconnected_at?: string;
            /**
             * Format: date-time
             * @description When the agent first connected. All of an agent's times use the leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            first_seen_at: string;
            /** @description Whether the agent generated its ID when it started. After such an agent shuts down, it is no longer a target of rollouts and calls. */
            generated_id?: boolean;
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
            outdated_types?: components["schemas"]["OutdatedType"][];
            /** @description The stop request that the agent has not carried out yet. */
            pending_stop?: components["schemas"]["PendingStop"];
            /** @description Set if the cordon lets the agent continue the jobs that are pinned to its handler versions. */
            pinned_only?: boolean;
            /** @description Lists the queues from which the agent receives jobs. */
            queues: string[];
            /** @description The number of units that the agent has of each named resource. */
            resources?: {
                [key: string]: number;
            };
            /** @description The labels that operators set, even while the agent is offline. They override the agent's own labels. */
            server_labels?: {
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
            trusted_cas?: string[];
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
            dry_run?: boolean;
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
        AgentChange: {
            /**
             * Format: date-time
             * @description The time of the change, according to the leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The identity that made the change. Omitted if the agent made the change itself. */
            by?: string;
            /** @description Additional information, such as the reason. */
            detail?: string;
            /** @description The kind of change. Connection events are connected, moved (from another node), upgraded, draining, disconnected, lost and left. Operator actions are cordoned, uncordoned, changed (labels) and stop_requested (drain, shutdown or restart). */
            event: string;
            /** @description The node that the agent was connected to. */
            node?: string;
        };
        AgentGrant: {
            /** @description The agent's group. It cannot claim another. */
            group?: string;
            /** @description The IDs under which agents may enroll. A trailing * matches by prefix. By default, an agent may choose any unused ID. */
            ids?: string[];
            /** @description The agent's labels. It cannot claim others. */
            labels?: {
                [key: string]: string;
            };
            /** @description The queues that the agent may use. A trailing * matches by prefix. By default, it may use any queue. */
            queues?: string[];
            /** @description The job types that the agent may handle, in jobs and in calls. A trailing * matches by prefix. By default, it may handle any type. */
            types?: string[];
        };
        AgentGroup: {
            /** @description The group's agents, ordered by ID. The list may be truncated, because a response includes at most 1,000 agents across all groups. */
            agents: components["schemas"]["AgentValue"][];
            /**
             * Format: int64
             * @description The number of agents in the group.
             */
            count: number;
            /**
             * Format: double
             * @description The mean gauge reading of the group's agents, or their mean slot utilization if no gauge was requested. Agents with no value are ignored.
             */
            mean: number;
            /** @description The label or attribute value that the group's agents share. Empty for the group of agents that lack the label or attribute. */
            name: string;
            /**
             * Format: int64
             * @description The number of agents in the group that are disconnected or lost. Agents that shut down cleanly are not counted.
             */
            offline: number;
        };
        AgentGroups: {
            /** @description The names of the gauges that the agents report, up to 500. */
            gauges: string[];
            /** @description The 50 largest groups, ordered by name. */
            groups: components["schemas"]["AgentGroup"][];
            /** @description The label keys of the agents, up to 500. */
            labels: string[];
            /**
             * Format: double
             * @description The highest gauge reading of any agent, or the highest slot utilization if no gauge was requested. It is 0 if no agent has a positive value.
             */
            max: number;
            /**
             * Format: int64
             * @description The number of groups that are not listed.
             */
            omitted_groups?: number;
            /**
             * Format: int64
             * @description The number of agents that match the selector.
             */
            total: number;
            /** @description The job types that the agents handle, up to 500. */
            types: string[];
        };
        AgentHistory: {
            /** @description The 32 most recent changes, oldest first. */
            changes: components["schemas"]["AgentChange"][];
        };
        AgentList: {
            agents: components["schemas"]["Agent"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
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
            last_heartbeat?: string;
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
        AgentStopRequest: {
            /** @description Stop without waiting for running jobs to finish. The jobs get only the agent's own shutdown grace period. */
            now?: boolean;
            /** @description The reason for the request. */
            reason?: string;
            /**
             * @description The longest time to wait for running jobs to finish. After that, the agent stops without waiting any longer, and its unfinished jobs go to other agents.
             * @example 1h30m
             */
            timeout?: string;
        };
        AgentTotals: {
            /**
             * Format: int64
             * @description The number of jobs that agents are running. It is 0 while the cluster has no leader.
             */
            busy_slots: number;
            /**
             * Format: int64
             * @description The number of connected agents that are cordoned and start no new jobs.
             */
            cordoned: number;
            /**
             * Format: int64
             * @description The number of connected agents that are finishing their jobs before they stop.
             */
            draining: number;
            /**
             * Format: int64
             * @description The number of agents that are disconnected or lost. Agents that shut down cleanly are not counted.
             */
            offline: number;
            /**
             * Format: int64
             * @description The number of connected agents that accept jobs.
             */
            ready: number;
            /**
             * Format: int64
             * @description The total number of jobs that the connected agents can run concurrently.
             */
            slots: number;
        };
        AgentValue: {
            id: string;
            /**
             * @description The agent's current state.
             * @enum {string}
             */
            state: "ready" | "draining" | "cordoned" | "disconnected" | "lost" | "left";
            /**
             * Format: double
             * @description The agent's reading for the requested gauge. If no gauge was requested, this is the agent's slot utilization (busy slots divided by slots). Absent if unknown.
             */
            value?: number;
        };
        Alert: {
            /** @description Report on all namespaces. Requires the operate permission for all namespaces. */
            all_namespaces?: boolean;
            /** @description The channel that receives the messages. */
            channel: string;
            /** @description The kinds of health condition to report. The default is all kinds. */
            conditions?: string[];
            /** @description The custom event types to report instead of health conditions. */
            custom_events?: string[];
            /** @description Why the alert cannot send messages. Absent if it can. */
            error?: string;
            /** @description The built-in event types to report instead of health conditions. The additional types run.failed and batch.failed select runs and batches that failed. */
            events?: string[];
            /**
             * @description How long to collect further changes before sending a message. The default is 10s.
             * @example 1h30m
             */
            group_wait?: string;
            /**
             * @description The minimum time between two messages. The default is 1m.
             * @example 1h30m
             */
            interval?: string;
            /** @description The newest delivery. */
            last_delivery?: components["schemas"]["AlertDelivery"];
            /**
             * @description The lowest severity to report. The default is warning, or info if conditions is set.
             * @enum {string}
             */
            min_severity?: "info" | "warning" | "critical";
            /**
             * Format: date-time
             * @description The start of the current or upcoming mute.
             * @example 2027-01-31T08:00:00.000Z
             */
            muted_from?: string;
            /**
             * Format: date-time
             * @description The end of the current or upcoming mute.
             * @example 2027-01-31T08:00:00.000Z
             */
            muted_until?: string;
            name: string;
            /**
             * @description Also report if the schedule has not succeeded for this long, or is deleted. Requires schedule, and must be longer than the longest gap between its ticks.
             * @example 1h30m
             */
            no_success_for?: string;
            /** @description The unresolved problems that you may view. Their details can be 30 seconds old. */
            problems: components["schemas"]["AlertProblem"][];
            /** @description Report only on this queue. */
            queue?: string;
            /**
             * @description Repeat the unresolved problems after this long without a message. By default, there are no reminders.
             * @example 1h30m
             */
            remind_every?: string;
            /**
             * @description How long a group of events must be quiet before it is resolved. The default is 15m.
             * @example 1h30m
             */
            resolve_after?: string;
            /**
             * Format: int64
             * @description A number that increases whenever the alert is saved. It is the first part of the ETag.
             */
            revision: number;
            /** @description The identity whose permissions limit what the alert reports. The default is the identity that saves the alert. */
            run_as?: string;
            /** @description Report only on this schedule. */
            schedule?: string;
            /**
             * @description The status is muted during a mute, and otherwise firing while the alert has an unresolved problem.
             * @enum {string}
             */
            status: "ok" | "firing" | "muted";
            /** @description Report only on this job type. */
            type?: string;
            /**
             * Format: date-time
             * @description When the alert was saved.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
            /** @description The identity that saved the alert. */
            updated_by?: string;
            /** @description Report only on this workflow. */
            workflow?: string;
        };
        AlertDelivery: {
            /**
             * Format: int64
             * @description The number of finished attempts.
             */
            attempts: number;
            /**
             * Format: date-time
             * @description When the message was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description Why the latest attempt failed. Absent if you may not view the message's problems. */
            error?: string;
            /** @description The ID of the message, which is the same in every attempt. */
            id: string;
            /**
             * Format: date-time
             * @description When the latest attempt started.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_attempt_at?: string;
            /**
             * Format: date-time
             * @description When a failed attempt will be repeated.
             * @example 2027-01-31T08:00:00.000Z
             */
            next_attempt_at?: string;
            /**
             * @description A pending delivery is retried until it succeeds. It is dropped if the alert no longer covers any of its problems.
             * @enum {string}
             */
            state: "pending" | "delivered" | "dropped";
            /** @description The title of the message. Absent if you may not view the message's problems. */
            title?: string;
        };
        AlertDeliveryList: {
            /** @description The latest 20 deliveries, newest first. */
            deliveries: components["schemas"]["AlertDelivery"][];
        };
        AlertList: {
            /** @description The alerts, sorted by name. */
            alerts: components["schemas"]["Alert"][];
        };
        AlertMute: {
            /**
             * @description How long the mute lasts.
             * @example 1h30m
             */
            for?: string;
            /**
             * Format: date-time
             * @description When the mute starts. The default is now.
             * @example 2027-01-31T08:00:00.000Z
             */
            from?: string;
            /**
             * Format: date-time
             * @description When the mute ends.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
        };
        AlertProblem: {
            /** @description What is wrong. For events, this and the following fields describe the latest event in the group. */
            cause: string;
            /**
             * Format: int64
             * @description The number of events since the previous message.
             */
            count?: number;
            /** @description Why the problem is no longer reported, if it ended without a recovery. */
            end_reason?: string;
            /** @description The text of the error behind the problem, on one line. */
            error?: string;
            /** @description What to do about it. */
            fix?: string;
            /** @description Identifies the problem in all messages of the alert. */
            id: string;
            /**
             * Format: int64
             * @description An example of an affected job.
             */
            job?: number;
            /** @description The kind of condition, the event type, or events_missed. */
            kind: string;
            /**
             * Format: date-time
             * @description The time of the latest event.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_event?: string;
            /** @description The affected namespace. Absent for a problem with the cluster or a node. */
            namespace?: string;
            /** @description Whether this entry summarizes the problems of its kind that exceed the alert's limit. */
            overflow?: boolean;
            /** @description The dashboard page that shows the problem, as a URL without scheme and host. */
            page?: string;
            /** @description The affected queue. */
            queue?: string;
            /**
             * Format: date-time
             * @description When the problem ended. Absent while it lasts.
             * @example 2027-01-31T08:00:00.000Z
             */
            resolved_at?: string;
            /**
             * Format: int64
             * @description An example of an affected run.
             */
            run?: number;
            /** @description The affected schedule. */
            schedule?: string;
            /**
             * @description The severity of a condition. Events have none.
             * @enum {string}
             */
            severity?: "info" | "warning" | "critical";
            /**
             * Format: date-time
             * @description When the problem started, or when the alert first saw it.
             * @example 2027-01-31T08:00:00.000Z
             */
            since: string;
            /** @description The affected step of the workflow. */
            step?: string;
            /**
             * Format: int64
             * @description The number of events since the problem started, or the number of conditions in an overflow entry.
             */
            total?: number;
            /** @description The affected job type. */
            type?: string;
            /** @description The affected workflow. */
            workflow?: string;
        };
        AlertSpec: {
            /** @description Report on all namespaces. Requires the operate permission for all namespaces. */
            all_namespaces?: boolean;
            /** @description The channel that receives the messages. */
            channel: string;
            /** @description The kinds of health condition to report. The default is all kinds. */
            conditions?: string[];
            /** @description The custom event types to report instead of health conditions. */
            custom_events?: string[];
            /** @description The built-in event types to report instead of health conditions. The additional types run.failed and batch.failed select runs and batches that failed. */
            events?: string[];
            /**
             * @description How long to collect further changes before sending a message. The default is 10s.
             * @example 1h30m
             */
            group_wait?: string;
            /**
             * @description The minimum time between two messages. The default is 1m.
             * @example 1h30m
             */
            interval?: string;
            /**
             * @description The lowest severity to report. The default is warning, or info if conditions is set.
             * @enum {string}
             */
            min_severity?: "info" | "warning" | "critical";
            /**
             * @description Also report if the schedule has not succeeded for this long, or is deleted. Requires schedule, and must be longer than the longest gap between its ticks.
             * @example 1h30m
             */
            no_success_for?: string;
            /** @description Report only on this queue. */
            queue?: string;
            /**
             * @description Repeat the unresolved problems after this long without a message. By default, there are no reminders.
             * @example 1h30m
             */
            remind_every?: string;
            /**
             * @description How long a group of events must be quiet before it is resolved. The default is 15m.
             * @example 1h30m
             */
            resolve_after?: string;
            /** @description The identity whose permissions limit what the alert reports. The default is the identity that saves the alert. */
            run_as?: string;
            /** @description Report only on this schedule. */
            schedule?: string;
            /** @description Report only on this job type. */
            type?: string;
            /** @description Report only on this workflow. */
            workflow?: string;
        };
        Anomaly: {
            /** @description The validation check that the data fails. */
            problem: string;
            /** @description How to remove the anomaly. */
            repair: string;
            /** @description The affected data, such as job 42. */
            resource: string;
        };
        AnomalyReport: {
            /**
             * Format: int64
             * @description The total number of anomalies.
             */
            count: number;
            /** @description The first 100 anomalies. */
            list?: components["schemas"]["Anomaly"][];
        };
        ApplyRequest: {
            /** @description The kind of documents that specify none, such as schedule. */
            default_kind?: string;
            /** @description Validate the files and return the changes without making them. */
            dry_run?: boolean;
            /** @description The resource files. */
            files: components["schemas"]["ResourceFile"][];
            /** @description Delete the set's resources that the files no longer define. Requires set. */
            prune?: boolean;
            /** @description The name of the set that manages these resources. A set belongs to the request's namespace. If omitted, ownership does not change. */
            set?: string;
            /** @description Move resources from other sets into this set. Requires set. */
            take_over?: boolean;
        };
        ApplyResult: {
            /** @description The changes, in the order in which they are made. */
            changes: components["schemas"]["ResourceChange"][];
            /**
             * Format: int64
             * @description The number of resources that already match the files.
             */
            unchanged: number;
            /** @description Names what a viewer's dry run did not compare. */
            warnings?: string[];
        };
        Approval: {
            /** @description Whether the identity that started the run may approve the step. */
            allow_self?: boolean;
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
            created_at: string;
            /** @description The name of the token that uploaded the artifact. */
            created_by?: string;
            /** @description The artifact's identifier: sha256: followed by the SHA-256 hash of the content in lowercase hexadecimal. */
            digest: string;
            /**
             * Format: date-time
             * @description The earliest time at which retention deletes the artifact. The time is postponed while the artifact is referenced.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at: string;
            /** @description The label from the first upload, usually a file name. It does not have to be unique. */
            name?: string;
            /**
             * Format: int64
             * @description The size of the content in bytes.
             */
            size: number;
        };
        ArtifactList: {
            /** @description The artifacts, ordered by digest. */
            artifacts: components["schemas"]["Artifact"][];
            /** @description The cursor for the next page. Omitted on the last page. */
            next_cursor?: string;
            /**
             * Format: int64
             * @description The limit for used_bytes, from the artifact_quota setting.
             */
            quota_bytes: number;
            /**
             * Format: int64
             * @description The total size of the namespace's artifacts and unfinished uploads.
             */
            used_bytes: number;
        };
        Attempt: {
            /** @description The agent that ran the attempt. */
            agent: string;
            /**
             * Format: date-time
             * @description When the attempt was dispatched to the agent.
             * @example 2027-01-31T08:00:00.000Z
             */
            dispatched_at: string;
            error?: components["schemas"]["Failure"];
            /**
             * Format: int64
             * @description The attempt's fencing token, which is the Raft log index at which the attempt was dispatched.
             */
            fence: number;
            /**
             * Format: date-time
             * @description When the attempt finished. Omitted while it is in progress.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /** @description Set once the attempt has a log. */
            has_log?: boolean;
            /** @description Set if the handler did not stop when its lease expired, so it may have overlapped a retry. */
            kept_running?: boolean;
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
            output_kept?: number;
            /**
             * Format: int64
             * @description The size of the output that the handler streamed, in bytes.
             */
            output_size?: number;
            /** @description Set if an operator asked to end the attempt before its lost agent's lease expired. */
            released?: boolean;
            /**
             * Format: date-time
             * @description When the handler started. The agent reports this after about a second, or with the result.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at?: string;
            /**
             * @description How long the job had been ready when the handler started.
             * @example 1h30m
             */
            wait?: string;
        };
        AuditEntry: {
            /** @description The action, which is usually the ID of an API operation, such as deleteQueue. */
            action: string;
            /** @description The IP address that the request came from. Omitted if the cluster acted for the identity. */
            address?: string;
            /** @description One of admin, change, execution and denial. */
            category: string;
            /** @description The fields that the action changed. It is never truncated; a long list continues in the next entries. */
            changes?: components["schemas"]["FieldChange"][];
            /**
             * Format: int64
             * @description The ID of the action's first entry, if this entry holds more of its changes.
             */
            continues?: number;
            /** @description Human-readable details, such as an error code or the changes. */
            detail?: string;
            /**
             * Format: int64
             * @description The entry's ID, which increases with each entry.
             */
            id: number;
            /** @description The responsible identity. Omitted for anonymous clients and on a node without tokens. */
            identity?: string;
            /** @description The namespace of the action. Omitted for a cluster-wide action. */
            namespace?: string;
            /** @description The other identities that caused an action of a workflow or schedule, such as the one that started the run. */
            requested_by?: string[];
            /** @description One of ok, failed, denied, started and unknown. */
            result: string;
            /** @description A description of the target, such as a job's type and queue or a run's workflow. */
            subject?: string;
            /** @description The URL path of the resource. */
            target: string;
            /**
             * Format: date-time
             * @description When the entry was recorded, according to the leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            time: string;
            /** @description The ID of the client's token. Omitted for a token from the token file, and if the cluster acted for the identity. */
            token_id?: string;
        };
        AuditList: {
            /** @description The entries, newest first. */
            entries: components["schemas"]["AuditEntry"][];
            /** @description The cursor for the next page. Omitted on the last page. */
            next_cursor?: string;
        };
        BackfillRequest: {
            /** @description Count the ticks without submitting jobs. */
            dry_run?: boolean;
            /**
             * Format: date-time
             * @description The start of the range, inclusive.
             * @example 2027-01-31T08:00:00.000Z
             */
            from: string;
            /** @description The reason for the backfill. */
            reason?: string;
            /**
             * Format: date-time
             * @description The end of the range, exclusive. The default is now, and it cannot be in the future.
             * @example 2027-01-31T08:00:00.000Z
             */
            to?: string;
        };
        BackfillResult: {
            /**
             * Format: int64
             * @description The number of planned times in the range.
             */
            count: number;
            /** @description True if this was a dry run and no jobs were submitted. */
            dry_run?: boolean;
            /**
             * Format: date-time
             * @description The first planned time in the range.
             * @example 2027-01-31T08:00:00.000Z
             */
            first?: string;
            /** @description The IDs of the submitted jobs, ordered by planned time. If workflow is set, these are the IDs of runs. */
            jobs: number[];
            /**
             * Format: date-time
             * @description The last planned time in the range.
             * @example 2027-01-31T08:00:00.000Z
             */
            last?: string;
            /** @description The workflow that the schedule starts. Absent if the schedule submits jobs. */
            workflow?: string;
        };
        BackupStatus: {
            /** @description The reason that the latest attempt failed. Omitted if it succeeded. */
            error?: string;
            /**
             * Format: int64
             * @description The last log entry that can be restored from the location. Omitted if it is unknown.
             */
            index?: number;
            /**
             * @description How long changes have been waiting for this leader to upload them. Omitted if none are waiting.
             * @example 1h30m
             */
            lag?: string;
            /** @description The directory or s3:// URL. */
            location: string;
        };
        Batch: {
            /** @description The number of nested batches, by outcome. */
            batches?: components["schemas"]["NestedCounts"];
            /** @description The callback jobs that were created when the batch finished. */
            callbacks?: components["schemas"]["Callbacks"];
            /** @description The reason given for the cancellation. */
            cancel_reason?: string;
            /**
             * Format: date-time
             * @description When the batch was closed. A closed batch accepts new jobs only from running jobs that belong to it.
             * @example 2027-01-31T08:00:00.000Z
             */
            closed_at?: string;
            /**
             * Format: date-time
             * @description When the batch was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The identity that created the batch. */
            created_by?: string;
            /** @description A human-readable description. */
            description?: string;
            /**
             * Format: date-time
             * @description When the batch first finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /**
             * Format: int64
             * @description The batch's ID, which is lower than the IDs of its jobs.
             */
            id: number;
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
            on_complete?: components["schemas"]["Template"];
            /** @description The job to create if the batch finishes and not every job has completed. */
            on_failure?: components["schemas"]["Template"];
            /** @description The job to create when every job in the batch has completed. */
            on_success?: components["schemas"]["Template"];
            /**
             * Format: int64
             * @description The parent batch, which does not finish until this batch has finished.
             */
            parent?: number;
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
            on_complete?: components["schemas"]["ScheduleTemplate"];
            /** @description A job to submit if the batch finishes and not every job has completed. */
            on_failure?: components["schemas"]["ScheduleTemplate"];
            /** @description A callback job to submit once every job in the batch has completed. This includes jobs that failed and then completed after a retry. The callback's delay and expires_in durations start when the callback is submitted. */
            on_success?: components["schemas"]["ScheduleTemplate"];
            /** @description Keep the batch open so that you can add jobs later. An open batch does not finish until you call POST /v1/batches/{id}/close. */
            open?: boolean;
            /**
             * Format: int64
             * @description The ID of the parent batch. The parent does not finish until this batch has finished. If the parent is closed, the from_job parameter must identify a running job in the parent.
             */
            parent?: number;
            /** @description Tags for finding the batch. */
            tags?: string[];
        };
        BatchExplanation: {
            /** Format: int64 */
            batch: number;
            /** @description Sentences that explain why the batch is unfinished, or how it finished. */
            reasons: components["schemas"]["Reason"][];
            /** @enum {string} */
            state: "open" | "running" | "cancelling" | "succeeded" | "failed" | "cancelled";
            /** @description True if the batch cannot finish without intervention. */
            stuck: boolean;
            /** @description Suggested actions, one sentence each. Empty if no action is needed. */
            suggestions: components["schemas"]["Advice"][];
            /** @description The reasons that an operator caused, even if they end automatically: a paused queue, type or limit, or cordons on all eligible agents. */
            warnings?: string[];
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
            id?: number;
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
        BatchList: {
            batches: components["schemas"]["Batch"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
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
            duration_ms: number;
            /** @description The error, if the handler did not complete. */
            error?: components["schemas"]["Failure"];
            /** @description The outcome: completed, failed, timed_out or cancelled. */
            outcome: string;
            /** @description The handler's result as JSON. */
            result?: unknown;
            /** @description The handler's result as base64-encoded bytes, instead of the result field. */
            result_bytes?: string;
            /**
             * @description The delay before a retry, if a failed handler requested one.
             * @example 1h30m
             */
            retry_after?: string;
        };
        CallResult: {
            /**
             * Format: int64
             * @description The number of agents that were called.
             */
            agents_called: number;
            /** @description Why the call ended: all_replied (every agent replied), max_replies (the requested number of replies arrived), sentinel (an agent sent the sentinel value), timeout, or idle_timeout (no agent sent anything within the idle timeout). */
            end_reason: string;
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
             * @description The ID of the job created from on_complete.
             */
            complete?: number;
            /**
             * Format: int64
             * @description The ID of the job created from on_failure.
             */
            failure?: number;
            /**
             * Format: int64
             * @description The ID of the job created from on_success.
             */
            success?: number;
        };
        Capability: {
            /** @description Whether a job that this handler has started can continue only on the same version. */
            pin?: boolean;
            /**
             * Format: int64
             * @description Set if the handler's work runs elsewhere and can outlive the agent. It is the time limit, in milliseconds, that the handler applies to a job without a timeout.
             */
            remote_timeout_ms?: number;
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
            window?: string;
        };
        CatchUpConfigPatch: {
            /** @description The maximum number of overdue ticks to fire when the policy is 'all'. The latest ticks are chosen. */
            max?: number | null;
            /** @description Which overdue ticks fire. With 'last' (the default), only the latest tick fires. With 'none', overdue ticks are skipped, but the latest tick still fires if it is at most a minute late. With 'all', every tick fires in order. */
            policy?: ("last" | "none" | "all") | null;
            /** @description How late a tick may be and still fire. The default is 24h. */
            window?: string | null;
        };
        CertificateAuthorities: {
            /** @description The CA certificate of each cluster key, in PEM format. Empty unless the node runs with --tls-auto. */
            certificates: string[];
        };
        ChangeSummary: {
            /**
             * Format: date-time
             * @description The node's current time.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The names or IDs of the changed resources, by resource kind. The most recent change is last. */
            changed: {
                [key: string]: string[];
            };
            /** @description The number of events of each built-in type. Custom events are counted together, under the key custom. */
            events: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The Raft log index that the summary has reached. The summary is complete up to this index.
             */
            index: number;
            /** @description The ID of the leader. Empty while there is no leader. */
            leader: string;
            /** @description The resource kinds for which the 'changed' field lists only some of the changed resources. */
            partial?: string[];
        };
        Channel: {
            /** @description The sender's email address. */
            from?: string;
            name: string;
            /** @description The name of the namespace. It is empty for the default namespace. */
            namespace?: string;
            /** @description The name of the secret that holds the SMTP password. */
            password_secret?: string;
            /**
             * Format: int64
             * @description A number that increases with every change. It is the first part of the ETag.
             */
            revision: number;
            /** @description The name of the secret that holds a PagerDuty integration key. */
            routing_key_secret?: string;
            /** @description The name of the secret that holds a webhook's Standard Webhooks signing key. */
            signing_secret?: string;
            /** @description The mail server's host and port. */
            smtp?: string;
            /** @description How to encrypt the SMTP connection: starttls, implicit or none. Defaults to implicit for port 465, and otherwise to starttls. */
            tls?: string;
            /** @description The recipients' email addresses. */
            to?: string[];
            /** @description The kind of destination: webhook, slack, teams, pagerduty or email. */
            type: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
            updated_by?: string;
            /** @description The URL of a webhook. Viewers can read it, so use url_secret if it contains a credential. For PagerDuty, it replaces the default endpoint, https://events.pagerduty.com/v2/enqueue. */
            url?: string;
            /** @description The name of the secret that holds the URL. Slack and Teams channels require it. */
            url_secret?: string;
            /** @description The SMTP user name. */
            username?: string;
        };
        ChannelList: {
            /** @description All of the namespace's channels, sorted by name. */
            channels: components["schemas"]["Channel"][];
        };
        ChannelSpec: {
            /** @description The sender's email address. */
            from?: string;
            /** @description The name of the secret that holds the SMTP password. */
            password_secret?: string;
            /** @description The name of the secret that holds a PagerDuty integration key. */
            routing_key_secret?: string;
            /** @description The name of the secret that holds a webhook's Standard Webhooks signing key. */
            signing_secret?: string;
            /** @description The mail server's host and port. */
            smtp?: string;
            /** @description How to encrypt the SMTP connection: starttls, implicit or none. Defaults to implicit for port 465, and otherwise to starttls. */
            tls?: string;
            /** @description The recipients' email addresses. */
            to?: string[];
            /** @description The kind of destination: webhook, slack, teams, pagerduty or email. */
            type: string;
            /** @description The URL of a webhook. Viewers can read it, so use url_secret if it contains a credential. For PagerDuty, it replaces the default endpoint, https://events.pagerduty.com/v2/enqueue. */
            url?: string;
            /** @description The name of the secret that holds the URL. Slack and Teams channels require it. */
            url_secret?: string;
            /** @description The SMTP user name. */
            username?: string;
        };
        ChannelTest: {
            /** @description Whether the destination accepted the test message. */
            delivered: boolean;
            /** @description Why the message was not delivered. Credentials are masked. */
            error?: string;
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
            fence: number;
        };
        Child: {
            /** @description Whether the child returned bytes, in which case result is a base64 string. */
            binary?: boolean;
            /**
             * Format: date-time
             * @description When the child was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description Why the child did not succeed, or why its result was not stored. A long message is truncated. */
            error?: components["schemas"]["Failure"];
            /**
             * Format: date-time
             * @description When the child finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /** @description Whether an unsuccessful child may have completed work that a new child would repeat. */
            has_progress?: boolean;
            /**
             * Format: int64
             * @description The ID of the job or run.
             */
            id: number;
            /**
             * Format: int64
             * @description The child's position in its step, starting at 0.
             */
            index: number;
            /** @description The child's result. Omitted if it has become the result of the step. */
            result?: unknown;
            /**
             * @description The state in which the child finished. It is pending until then.
             * @enum {string}
             */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
            /** @description The job's type. Omitted for a run. */
            type?: string;
            /** @description The run's workflow. Omitted for a job. */
            workflow?: string;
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
            started_at: string;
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
            child?: number;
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
        ClusterInfo: {
            /**
             * Format: int64
             * @description The number of anomalies (rows that break a validation or consistency rule) in the restored backup. Present only in the response to a restore. POST /v1/cluster/verify lists the remaining anomalies and how to repair them.
             */
            anomalies?: number;
            /**
             * Format: int64
             * @description The highest log index that this node has applied.
             */
            applied: number;
            /** @description True if this node has lost its database and is waiting for a snapshot from the leader. */
            awaiting_snapshot?: boolean;
            /** @description The cluster's permanent ID. Empty until the cluster has been bootstrapped. */
            cluster_id: string;
            /**
             * Format: int64
             * @description The version of the data formats and behavior that the cluster uses. It rises when every member supports a newer one.
             */
            cluster_version?: number;
            /**
             * Format: int64
             * @description The highest log index known to be committed.
             */
            commit: number;
            /**
             * Format: date-time
             * @description Set for a while after a restore or recovery. No job starts before this time, because disconnected agents may still be running attempts that the cluster has no record of.
             * @example 2027-01-31T08:00:00.000Z
             */
            dispatch_delayed_until?: string;
            /** @description The progress of the database snapshot that this node is receiving. Absent if no transfer is in progress. */
            installing?: components["schemas"]["SnapshotProgress"];
            /**
             * Format: date-time
             * @description When this node last had contact with the leader.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_contact?: string;
            /** @description The ID of the leader. Empty while there is no leader. */
            leader: string;
            /**
             * Format: int64
             * @description The index of the oldest retained log entry.
             */
            log_first: number;
            /**
             * Format: int64
             * @description The index of the newest log entry.
             */
            log_last: number;
            /** @description The status of each member as seen by the leader, or by this node while there is no leader. Absent if the status could not be retrieved. */
            members?: components["schemas"]["Member"][];
            /** @description The error that explains why the members field is absent. */
            members_error?: string;
            /** @description The ID of this node. */
            node: string;
            /** @description The work that fell due since the backup. Present only in the response to a request to resume a paused cluster. */
            overdue?: components["schemas"]["OverdueWork"];
            /** @description True if the cluster was restored or rebuilt and has not been resumed. No jobs start, no schedules fire, no workflow runs advance and nothing expires. */
            paused?: boolean;
            /** @description The servers in this node's Raft configuration. */
            servers: components["schemas"]["Server"][];
            /**
             * Format: int64
             * @description The log index of the latest snapshot.
             */
            snapshot: number;
            /** @description The Raft state of this node: starting, follower, candidate, leader or stopped. */
            state: string;
            /**
             * Format: int64
             * @description The highest log index that is synced to this node's database on disk.
             */
            synced: number;
            /**
             * Format: int64
             * @description The current Raft term.
             */
            term: number;
            /** @description The progress of a rolling upgrade. Absent if no upgrade is in progress, or if there is no leader. */
            upgrade?: components["schemas"]["Upgrade"];
            /** @description The Orrery version of this node. */
            version: string;
            /** @description Why this node is not yet a member of a cluster. */
            waiting_reason?: string;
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
            key_from?: string;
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
            when_full?: "queue" | "drop" | "cancel_oldest" | "keep_newest";
        };
        Condition: {
            /** @description What is wrong. */
            cause: string;
            /**
             * Format: date-time
             * @description For certificate_expiring: when the certificate expires.
             * @example 2027-01-31T08:00:00.000Z
             */
            certificate_expiry?: string;
            /**
             * Format: int64
             * @description The number of affected jobs, runs, ticks or agents.
             */
            count?: number;
            /** @description For version_gone: more jobs may be affected than the check counted. */
            count_is_lower_bound?: boolean;
            /** @description For schedule_failing: the schedule's workflow, if it no longer exists. */
            deleted_workflow?: string;
            /**
             * Format: int64
             * @description For disk_low: the node's free disk space.
             */
            disk_free_bytes?: number;
            /** @description The text of the error behind the problem, on one line. */
            error?: string;
            /** @description The dead-letter queue's group for that error. */
            error_group?: string;
            /** @description What to do about it. */
            fix: string;
            /** @description The fix, split around its actions. Omitted if it has none. */
            fix_parts?: components["schemas"]["AdvicePart"][];
            /** @description Identifies the problem for as long as it lasts, on every node. */
            id: string;
            /**
             * Format: int64
             * @description An example of an affected job.
             */
            job?: number;
            /** @description The kind of problem, such as disk_low or schedule_failing. */
            kind: string;
            /**
             * Format: date-time
             * @description The time of the latest failure, for a problem that consists of failed jobs or runs.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_failed_at?: string;
            /** @description The key of the affected limit. */
            limit?: string;
            /**
             * Format: int64
             * @description The number of conditions with the same cause that this one summarizes. Absent if it is not a summary.
             */
            merged?: number;
            /** @description The affected namespace. Absent for a problem with the cluster or a node. */
            namespace?: string;
            /**
             * Format: date-time
             * @description For failure_rate, dead_letters and runs_failing: when the error first occurred, if it is a new kind.
             * @example 2027-01-31T08:00:00.000Z
             */
            new_error_at?: string;
            /** @description The affected node. */
            node?: string;
            /** @description For agents_offline: the sorted agent IDs. Absent if there are more than five. */
            offline_agents?: string[];
            /** @description The dashboard page that shows the problem and can act on it, as a URL without scheme and host. */
            page?: string;
            /** @description For version_gone: the handler version that the jobs are pinned to. */
            pinned_version?: string;
            /** @description The affected queue. */
            queue?: string;
            /**
             * @description Why the jobs cannot run, for the kinds no_agent, version_gone, backlog_old, jobs_expired, schedule_blocked and failure_rate. Absent if it is unknown, or if a summary's conditions have different reasons.
             * @enum {string}
             */
            reason?: "no_handler" | "agents_offline" | "agents_cordoned" | "selector_invalid" | "selector_unmatched" | "resources_exceeded" | "version_gone" | "attempts_exhausted" | "slots_hung" | "paused";
            /** @description For the reason resources_exceeded: the resources that the jobs need, such as gpu=8. */
            resources?: string;
            /**
             * Format: int64
             * @description An example of an affected run.
             */
            run?: number;
            /** @description The affected schedule. */
            schedule?: string;
            /** @description For the reason selector_unmatched: the jobs' selector, shortened to 100 characters. */
            selector?: string;
            /** @enum {string} */
            severity: "info" | "warning" | "critical";
            /**
             * Format: date-time
             * @description When the problem started, if known.
             * @example 2027-01-31T08:00:00.000Z
             */
            since?: string;
            /** @description The affected step of the workflow, for jobs of a generic type such as exec. */
            step?: string;
            /** @description The affected job type. */
            type?: string;
            /** @description For failure_rate, dead_letters and runs_failing: the error is only one of several. */
            various_errors?: boolean;
            /** @description The affected workflow. */
            workflow?: string;
        };
        CordonRequest: {
            /**
             * @description How long the cordon lasts, counted from now. Use it instead of the until field.
             * @example 1h30m
             */
            for?: string;
            /** @description Lets the agent continue the jobs that are pinned to its handler versions. Such a cordon ends when the agent reconnects with another version of a handler that pins. It never replaces a full cordon. */
            pinned_only?: boolean;
            /** @description The reason for the cordon. */
            reason?: string;
            /**
             * Format: date-time
             * @description When the cordon expires. By default, it does not expire.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
        };
        CreatedBatch: {
            /** @description The number of nested batches, by outcome. */
            batches?: components["schemas"]["NestedCounts"];
            /** @description The callback jobs that were created when the batch finished. */
            callbacks?: components["schemas"]["Callbacks"];
            /** @description The reason given for the cancellation. */
            cancel_reason?: string;
            /**
             * Format: date-time
             * @description When the batch was closed. A closed batch accepts new jobs only from running jobs that belong to it.
             * @example 2027-01-31T08:00:00.000Z
             */
            closed_at?: string;
            /**
             * Format: date-time
             * @description When the batch was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The identity that created the batch. */
            created_by?: string;
            /** @description A human-readable description. */
            description?: string;
            /**
             * Format: date-time
             * @description When the batch first finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /**
             * Format: int64
             * @description The batch's ID, which is lower than the IDs of its jobs.
             */
            id: number;
            /** @description The IDs of the initial jobs, in request order. */
            job_ids: number[];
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
            on_complete?: components["schemas"]["Template"];
            /** @description The job to create if the batch finishes and not every job has completed. */
            on_failure?: components["schemas"]["Template"];
            /** @description The job to create when every job in the batch has completed. */
            on_success?: components["schemas"]["Template"];
            /**
             * Format: int64
             * @description The parent batch, which does not finish until this batch has finished.
             */
            parent?: number;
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
        CreatedJoinToken: {
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            created_by?: string;
            description?: string;
            /**
             * Format: date-time
             * @description When the join token stops working. Enrolled agents are not affected.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at: string;
            /** @description What the enrolled agents may claim. */
            grant: components["schemas"]["AgentGrant"];
            /** @description The join token's ID, which is not secret. */
            id: string;
            /**
             * Format: int64
             * @description The number of agents that can enroll.
             */
            max_uses: number;
            /** @description The name of the namespace. It is empty for the default namespace. */
            namespace?: string;
            /** @description Whether an administrator must approve each agent. */
            require_approval?: boolean;
            /** @description The join token itself. The cluster stores only its hash, so you cannot read it again. */
            token: string;
            /**
             * Format: int64
             * @description The number of agents that have enrolled.
             */
            uses: number;
        };
        CreatedToken: {
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            created_by?: string;
            description?: string;
            /**
             * Format: date-time
             * @description When the token stops working. Omitted if it does not expire.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /** @description The token's ID, which is not secret. */
            id: string;
            /** @description The identity that the token authenticates. */
            identity: string;
            /** @description The token's purpose, such as api. */
            kind: string;
            /**
             * Format: date-time
             * @description When the token was last used on any node, to within about an hour. An open stream or agent connection counts as use. Omitted if no use has been recorded.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_used_at?: string;
            /** @description The token itself. The cluster stores only its hash, so you cannot read it again. */
            token: string;
        };
        DeadLetterGroup: {
            /** Format: int64 */
            count: number;
            /** @description The group's identifier. Pass it as the error_group filter to select the group's jobs. */
            error_group?: string;
            error_kind: string;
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
            /** @description The number of jobs that entered the group in each of the last 48 hours, oldest first. The first hour starts at trend_since, and the last is the current hour. */
            trend: number[];
            type: string;
        };
        DeadLetterResult: {
            /**
             * Format: int64
             * @description The number of retried jobs that are waiting because of their schedule's overlap policy. Each schedule runs them one at a time.
             */
            awaiting_turn?: number;
            /**
             * Format: int64
             * @description The number of jobs that the dry run of a retry left out of matched, because they were cancelled during a saga that is still undecided.
             */
            cancelled_sagas?: number;
            /**
             * Format: int64
             * @description The number of jobs that were retried or purged. It is 0 in a dry run.
             */
            changed: number;
            /** @description The IDs of the first 100 jobs that a retry leaves out of matched, because a dependency that they need was deleted. POST /v1/jobs/{id}/retry runs such a job without it. */
            dependency_deleted?: number[];
            dry_run: boolean;
            /** @description The IDs of the first 100 matching jobs. */
            ids: number[];
            /**
             * Format: int64
             * @description The number of dead letters that matched.
             */
            matched: number;
            /** @description The IDs of the first 100 jobs that a retry skips because they can be retried only from a step. A dry run leaves them out of matched. GET /v1/jobs/{id}/explain names the step. */
            need_step?: number[];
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
            undecided_sagas?: number;
        };
        DeadLetterRetryRequest: {
            /** @description Count the matching jobs without changing them. */
            dry_run?: boolean;
            /** @description The filter parameters of GET /v1/jobs, as an object or as a query string such as type=a&queue=b. */
            filter?: {
                /** @description Only jobs whose current or last attempt is on one of these agents. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                agent?: string | string[];
                /** @description Only jobs in one of these batches. */
                batch?: string | string[];
                /** @description Only jobs with this correlation ID. */
                correlation_id?: string;
                /** @description Only jobs submitted at or after this time. Use an RFC 3339 timestamp, or a duration before now such as 24h. */
                created_after?: string;
                /** @description Only jobs submitted before this time. */
                created_before?: string;
                /** @description Only jobs whose last error contains this string, in any case. Unlike text, it does not search payloads. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                error?: string;
                /** @description Only dead-letter jobs in this error group. An error group contains jobs that failed in a similar way. GET /v1/dead-letters lists the groups. */
                error_group?: string;
                /** @description Only jobs whose last error is of one of these kinds. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                error_kind?: string | string[];
                /** @description Only jobs that finished at or after this time. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                finished_after?: string;
                /** @description Only jobs that finished before this time. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                finished_before?: string;
                metadata?: {
                    [key: string]: string;
                };
                /** @description Only jobs with this ordering key. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                ordering_key?: string;
                /** @description Only unsuccessful jobs that can be retried only through their run or root job. */
                owned?: string;
                /** @description Only jobs that are pinned to this handler version. Completed jobs are not pinned. */
                pinned_version?: string;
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
            ids?: number[];
            /** @description A new payload for all retried jobs. */
            payload?: unknown;
            /** @description A new queue for all retried jobs. */
            queue?: string;
        };
        DeadLetters: {
            /** @description The matching jobs grouped by type and error, largest group first. At most 200 groups are listed. */
            groups: components["schemas"]["DeadLetterGroup"][];
            /**
             * Format: date-time
             * @description Set if finished_after is the start of an incident that has ended. Pass it as finished_before to leave out later failures.
             * @example 2027-01-31T08:00:00.000Z
             */
            incident_ended_at?: string;
            /** @description One page of the matching jobs, newest first. */
            jobs: components["schemas"]["Job"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            /**
             * Format: int64
             * @description The number of smaller groups that are not listed.
             */
            omitted_groups?: number;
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
            total_is_lower_bound?: boolean;
            /**
             * Format: date-time
             * @description The start of the first hour in each group's trend.
             * @example 2027-01-31T08:00:00.000Z
             */
            trend_since: string;
        };
        DebouncePolicy: {
            /** @description Submissions with the same type and key are merged into one job. */
            key?: string;
            /**
             * @description The longest delay, counted from the first submission. By default, there is no limit.
             * @example 1h30m
             */
            max_wait?: string;
            /**
             * @description The job runs once no further submission has arrived for this long.
             * @example 1h30m
             */
            wait: string;
        };
        Defaults: {
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairness_key?: string;
            /** @description An expression that computes the job's fairness key. It works like the key_from field in concurrency and rate limits. */
            fairness_key_from?: string;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once.
             */
            max_attempts?: number;
            /** @description The type of a job to create each time a job ends as failed, timed out or expired. */
            on_failure?: string;
            /** @description Makes the jobs run one at a time, in the order in which they were accepted. */
            ordering_key?: string;
            /** @description An expression that computes the ordering key. */
            ordering_key_from?: string;
            /** @description How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. */
            placement?: string;
            /**
             * Format: int64
             * @description Jobs with a higher priority run first. Jobs with the same priority run in order of arrival.
             */
            priority?: number;
            /** @description The queue. A queue is created automatically when its first job is submitted. */
            queue?: string;
            /** @description Rate limits, which cap how often jobs with the same key start. */
            rate?: components["schemas"]["Rate"][];
            /** @description A selector for the agents that may run the job. It uses the same syntax as the selector parameter of GET /v1/agents. */
            requires?: string;
            /** @description The units of named resources that each attempt takes on its agent. */
            resources?: {
                [key: string]: number;
            };
            /** @description The errors to retry and the delay between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /** @description Tags for finding the job. */
            tags?: string[];
            /**
             * @description The time limit for each attempt. By default, there is no limit.
             * @example 1h30m
             */
            timeout?: string;
        };
        Dependencies: {
            /** @description The zero-based indexes of earlier jobs in the same atomic request. */
            items?: number[];
            /** @description The IDs of existing jobs to wait for. As a shorthand, depends_on can be just this array. */
            jobs?: number[];
            /**
             * @description The action to take if a dependency finishes unsuccessfully: fail this job, continue as if the dependency had completed, or wait until the dependency is retried and completes. Defaults to "fail".
             * @enum {string}
             */
            on_failure?: "fail" | "continue" | "wait";
        };
        DrainRequest: {
            /** @description Set to false to stop draining. The default is true. */
            enabled?: boolean;
            /**
             * @description The ID of the node to drain.
             * @example n-k3xq7w2abc
             */
            id: string;
        };
        DurationStats: {
            /**
             * Format: int64
             * @description The number of samples.
             */
            count: number;
            /**
             * @description A duration such as 250ms, 30s, 1h30m or 7d.
             * @example 1h30m
             */
            max: string;
            /**
             * @description A duration such as 250ms, 30s, 1h30m or 7d.
             * @example 1h30m
             */
            mean: string;
            /**
             * @description A duration such as 250ms, 30s, 1h30m or 7d.
             * @example 1h30m
             */
            p50: string;
            /**
             * @description A duration such as 250ms, 30s, 1h30m or 7d.
             * @example 1h30m
             */
            p95: string;
            /**
             * @description A duration such as 250ms, 30s, 1h30m or 7d.
             * @example 1h30m
             */
            p99: string;
        };
        EffectiveOption: {
            /** @description The name of the submission's field. */
            name: string;
            /**
             * @description Type for a default of the job type, or task for an option that the task's agents declare.
             * @enum {string}
             */
            source: "type" | "task";
            /** @description The value, as in a submission. */
            value: unknown;
        };
        EmittedEvent: {
            /**
             * @description The event's position in the feed.
             * @example 1234.0
             */
            id: string;
        };
        EnrollRequest: {
            /** @description The agent's ID. */
            agent: string;
            /** @description Whether the agent keeps its key only in memory. */
            ephemeral?: boolean;
            /** @description The join token. */
            join_token: string;
            /** @description The SHA-256 hash of the agent's key, in hexadecimal. The key is orr_agent_ followed by at least 128 random bits. */
            key_hash: string;
        };
        Enrollment: {
            /** @description The network address from which the agent enrolled. */
            address?: string;
            /** @description The agent's ID. */
            agent: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The identity that last approved or revoked the enrollment. */
            decided_by?: string;
            /** @description Whether the agent keeps its key only in memory. The enrollment is then deleted after the agent's record, unless it was revoked. */
            ephemeral?: boolean;
            /** @description What the agent may claim. */
            grant: components["schemas"]["AgentGrant"];
            /** @description The ID of the join token that the agent used. */
            join_token: string;
            /** @description The token ID of the agent's key. The agent logs it while it waits for approval. */
            key_id: string;
            /** @description The name of the namespace. It is empty for the default namespace. */
            namespace?: string;
            /** @description The enrollment's state: pending, approved or revoked. */
            state: string;
        };
        EnrollmentList: {
            /** @description The enrollments, sorted by agent ID. */
            enrollments: components["schemas"]["Enrollment"][];
            /** @description The cursor for the next page. Omitted on the last page. */
            next_cursor?: string;
        };
        ErrorPolicy: {
            /**
             * @description The action to take when a failure matches.
             * @enum {string}
             */
            action: "retry" | "fail" | "snooze";
            /**
             * @description The delay before the next attempt. If omitted, the job's retry policy applies.
             * @example 1h30m
             */
            delay?: string;
            /** @description The failures that the rule applies to: a pattern for the error kind, or for "kind: message". * matches any text. */
            match: string;
        };
        ErrorRule: {
            /**
             * @description How to handle a matching error. With retry, the attempt counts as a failure and the job is retried after the rule's delay. With fail, the job fails immediately. With snooze, the job is retried after the rule's delay and no failure is counted.
             * @enum {string}
             */
            action: "retry" | "fail" | "snooze";
            /**
             * @description The time until the next attempt. By default, the job's retry policy sets the delay.
             * @example 1h30m
             */
            delay?: string;
            /**
             * @description An error pattern, as in a retry policy: a kind such as timeout, a string of the form "kind: message", an exit code such as exit:75, or an HTTP status such as http:5xx. In a kind or message, * matches any text.
             * @example smtp: 4*
             */
            match: string;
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
            fence?: number;
            /** @description The job's previous queue, if the event moved the job. */
            from_queue?: string;
            /**
             * @description The event's position in the feed, which is the same on every node.
             * @example 1234.0
             */
            id: string;
            /**
             * Format: int64
             * @description The ID of the job that the event is about. If the event is about a resource that created a job, such as a schedule, this is the created job.
             */
            job?: number;
            /** @description The job's type. */
            job_type?: string;
            /** @description The job's queue. */
            queue?: string;
            /**
             * Format: int64
             * @description The ID of the run whose emit step emitted the custom event.
             */
            run?: number;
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
        EventList: {
            events: components["schemas"]["Event"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            /**
             * @description The position in the feed that this page reached. To poll for new events, pass the last page's value as the after parameter.
             * @example 1234.0
             */
            resume_after: string;
        };
        EventRequest: {
            /** @description Any JSON value of up to 16 KiB. */
            data?: unknown;
            /** @description The name or ID of the thing that the event is about. You can filter events by subject. */
            subject?: string;
            /**
             * @description The event type: two or more lowercase words separated by dots. It must not start with the prefix of a built-in type, such as job.
             * @example order.paid
             */
            type: string;
        };
        Explanation: {
            /** Format: int64 */
            job: number;
            /** @description Sentences that explain why the job is not running, or how it finished. */
            reasons: components["schemas"]["Reason"][];
            /** @description The retry that can recover an unsuccessful job. Omitted if there is none. */
            retry?: components["schemas"]["RetryAdvice"];
            /** @enum {string} */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
            /** @description True if the job cannot make progress until an operator intervenes or a suitable agent connects. */
            stuck: boolean;
            /** @description Suggested actions, one sentence each. Empty if no action is needed. */
            suggestions: components["schemas"]["Advice"][];
            /** @description True if the job is scheduled because it waits for a durable step. */
            suspended?: boolean;
            /** @description The reasons that an operator caused, even if they end automatically: a paused queue, type or limit, or cordons on all eligible agents. */
            warnings?: string[];
        };
        FailedJob: {
            /** @description Why the job failed or timed out. Omitted if it expired. */
            error?: components["schemas"]["Failure"];
            /**
             * Format: int64
             * @description The failed job's ID.
             */
            id: number;
            /**
             * @description Failed, timed_out or expired. The job may have been retried since.
             * @enum {string}
             */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
        };
        Failure: {
            /** @description Lists other kinds that error patterns match, such as the base classes of an exception. */
            base_kinds?: string[];
            /**
             * Format: int64
             * @description The exit code, if the job ran a process.
             */
            exit_code?: number;
            /**
             * Format: int64
             * @description The status code of the HTTP response that caused the failure, if the handler reported one.
             */
            http_status?: number;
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
        FieldChange: {
            /** @description The new value, or the elements that a list gained. */
            added?: string[];
            /** @description The field's path, such as template.queue. A path under request is an argument of the action, such as the selected agents. */
            field: string;
            /** @description The old value, or the elements that a list lost. */
            removed?: string[];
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
            position?: number;
        };
        HandlerStatus: {
            /** @description Why the handler is not ready. */
            cause?: string;
            /**
             * @description The time between the first and the latest failed probe.
             * @example 1h30m
             */
            failing_for?: string;
            /** @description Whether jobs may be waiting for a handler that is not ready. The agent repeats a failing probe only then. */
            jobs_waiting?: boolean;
            /** @description Whether the handler's jobs are withheld from the agent. */
            not_ready?: boolean;
            /**
             * Format: date-time
             * @description When the problem started.
             * @example 2027-01-31T08:00:00.000Z
             */
            since: string;
            /** @description The handler's job type or pattern. */
            type: string;
        };
        Health: {
            /** @example ok */
            status: string;
            version?: string;
        };
        HealthReport: {
            /**
             * Format: date-time
             * @description When the checks ran.
             * @example 2027-01-31T08:00:00.000Z
             */
            checked_at: string;
            /** @description The current problems, most severe first. */
            conditions: components["schemas"]["Condition"][];
            /**
             * @description The highest severity of any condition. If there is no warning or critical condition, the status is ok, or unknown if a check could not run.
             * @enum {string}
             */
            status: "ok" | "warning" | "critical" | "unknown";
            /** @description The kinds of condition that could not be checked completely. The report may be missing problems of these kinds. */
            unchecked?: string[];
            /** @description For each kind that is unchecked only in some namespaces, the names of those namespaces. */
            unchecked_in?: {
                [key: string]: string[];
            };
        };
        History: {
            /** @description The parts of the range that have no data, oldest first: the cluster did not exist, was down or had no quorum, or a restore discarded the data. */
            gaps: components["schemas"]["HistoryGap"][];
            /** @description True if the namespace exceeded its limit on series, so that some jobs were recorded without the names that this request filters or groups by. */
            incomplete?: boolean;
            /** @description One series for each group, busiest first. Without group_by, there is exactly one series. */
            series: components["schemas"]["HistorySeries"][];
            /**
             * Format: date-time
             * @description The start of the first point.
             * @example 2027-01-31T08:00:00.000Z
             */
            since: string;
            /**
             * @description The width of each point.
             * @example 1h30m
             */
            step: string;
            /**
             * Format: date-time
             * @description The end of the last point. It is in the future if that point is still in progress.
             * @example 2027-01-31T08:00:00.000Z
             */
            until: string;
        };
        HistoryGap: {
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            since: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            until: string;
        };
        HistoryPoint: {
            /**
             * Format: date-time
             * @description The start of the step.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /**
             * Format: int64
             * @description The number of jobs that completed.
             */
            completed: number;
            /**
             * Format: int64
             * @description The number of jobs that expired. Absent if there were none.
             */
            expired?: number;
            /**
             * Format: int64
             * @description The number of jobs that entered the dead-letter queue.
             */
            failed: number;
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out, including those that were retried.
             */
            failed_attempts: number;
            /** @description True if the whole step lies in a gap. Its counts are then unknown, not zero. */
            no_data?: boolean;
            /** @description The run time, summed across suspensions and snoozes, of the attempts that completed, failed or timed out. Absent if there were none. */
            run?: components["schemas"]["DurationStats"];
            /**
             * Format: int64
             * @description The number of jobs created.
             */
            submitted: number;
            /** @description The time from when a job was ready until its handler started, for each attempt. Absent if there were none. */
            wait?: components["schemas"]["DurationStats"];
        };
        HistorySeries: {
            /** @description The job type, queue or schedule. Absent without group_by, and if other is true. */
            name?: string;
            /** @description True for a final series that combines all groups that are not listed. */
            other?: boolean;
            /** @description One point for every step, oldest first. */
            points?: components["schemas"]["HistoryPoint"][];
            /** @description The statistics of the preceding range of the same length. Present if compare is true and that range has data. */
            previous?: components["schemas"]["HistoryStats"];
            /** @description The statistics of the whole range. */
            total: components["schemas"]["HistoryStats"];
        };
        HistoryStats: {
            /**
             * Format: int64
             * @description The number of jobs that completed.
             */
            completed: number;
            /**
             * Format: int64
             * @description The number of jobs that expired. Absent if there were none.
             */
            expired?: number;
            /**
             * Format: int64
             * @description The number of jobs that entered the dead-letter queue.
             */
            failed: number;
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out, including those that were retried.
             */
            failed_attempts: number;
            /** @description The run time, summed across suspensions and snoozes, of the attempts that completed, failed or timed out. Absent if there were none. */
            run?: components["schemas"]["DurationStats"];
            /**
             * Format: int64
             * @description The number of jobs created.
             */
            submitted: number;
            /** @description The time from when a job was ready until its handler started, for each attempt. Absent if there were none. */
            wait?: components["schemas"]["DurationStats"];
        };
        Identity: {
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            created_by?: string;
            description?: string;
            /** @description The groups from the identity's last single sign-on. For each group G, the identity also holds the roles of the identity group:G. */
            groups?: string[];
            /** @description The identity's name, which is unique in the cluster. */
            name: string;
            /**
             * Format: int64
             * @description The log index of the latest change.
             */
            revision: number;
            /** @description The identity's own roles. */
            roles?: components["schemas"]["RoleBinding"][];
        };
        IdentityList: {
            /** @description The identities, sorted by name. */
            identities: components["schemas"]["Identity"][];
            /** @description The cursor for the next page. Omitted on the last page. */
            next_cursor?: string;
        };
        IdentityRequest: {
            /** @description What the identity is used for. */
            description?: string;
            /** @description The identity's roles. They replace all of its current roles. */
            roles?: components["schemas"]["RoleBinding"][];
        };
        Job: {
            /** @description The ID of the agent that received the current or last attempt. */
            agent?: string;
            /** @description That the job's agent is gone, so that the attempt only waits for its lease to expire or for the job to be released. */
            agent_lost?: boolean;
            /** @description The most recent attempts, oldest first. The last attempt is unfinished while the job is dispatched or running. */
            attempts?: components["schemas"]["Attempt"][];
            /**
             * Format: int64
             * @description The number of older attempts that are no longer stored.
             */
            attempts_dropped?: number;
            /** @description Whether the overlap policy of the job's schedule keeps the job in the scheduled state until the schedule's earlier jobs have finished. Promoting the job overrides the policy. */
            awaits_turn?: boolean;
            /**
             * Format: int64
             * @description The ID of the batch that the job belongs to. The batch must be open when the job is submitted.
             */
            batch?: number;
            /**
             * Format: int64
             * @description The batch that created this job as a callback.
             */
            callback_of?: number;
            /** @description The reason given for the cancellation. */
            cancel_reason?: string;
            /** @description Whether cancellation was requested and the job has not stopped yet. */
            cancel_requested?: boolean;
            /** @description The checkpoint that an attempt saved for the next attempt. GET /v1/jobs/{id}/checkpoint returns its data. */
            checkpoint?: components["schemas"]["Checkpoint"];
            /** @description Merges submissions into one job whose payload is the list of their payloads. The other fields come from the first submission. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description The payloads that the job's collect policy has gathered so far. When collection ends, they become the job's payload. */
            collected?: components["schemas"]["Collected"];
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlation_id?: string;
            /**
             * Format: date-time
             * @description When the job was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The identity that is responsible for the job: its submitter, or the identity that its schedule or workflow runs as. Omitted on a node without tokens. */
            created_by?: string;
            /** @description Delays the job until submissions with the same debounce key stop arriving. Each submission restarts the delay, which is set by debounce.wait. Only the last submission runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /** @description Makes the job wait for other jobs to finish. You can pass just a list of job IDs. */
            depends_on?: components["schemas"]["Dependencies"];
            /** @description Why the job or its last attempt did not succeed. */
            error?: components["schemas"]["Failure"];
            /** @description An identifier shared by jobs in the dead-letter queue that failed in the same way. Omitted for other jobs. */
            error_group?: string;
            /**
             * Format: date-time
             * @description The job expires if it has not started by this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /**
             * Format: int64
             * @description The job that on_failure created after this job's latest failure.
             */
            failure_handler?: number;
            /** @description The job that named this job's type in on_failure. Omitted unless this job is a failure handler. */
            failure_of?: components["schemas"]["FailedJob"];
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out. max_attempts limits this number.
             */
            failures: number;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairness_key?: string;
            /**
             * Format: int64
             * @description The fencing token of the latest attempt. The token never decreases, and requests with an older token are rejected.
             */
            fence?: number;
            /**
             * Format: date-time
             * @description When the job reached a terminal state.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /**
             * Format: date-time
             * @description The time until which the work of the last attempt may continue outside its agent. The job does not run again before then, unless it is released. If other work must not overlap it, its state stays running.
             * @example 2027-01-31T08:00:00.000Z
             */
            held_until?: string;
            /**
             * Format: int64
             * @description The job's ID. IDs increase in the order in which jobs are created.
             */
            id: number;
            /** @description Repeating a submission with the same key and body returns the original job, for as long as that job is retained. Reusing the key with a different body returns 422. You can also send the key in the Idempotency-Key header. */
            idempotency_key?: string;
            /** @description The identities whose jobs led to this job. They count as initiators of the runs that it starts. */
            initiators?: string[];
            /**
             * Format: int64
             * @description The job that directly precedes this one under their ordering key. While it is set, the job stays scheduled.
             */
            job_ahead?: number;
            /**
             * Format: int64
             * @description An unfinished descendant of this finished job. While it is set, the job keeps its locks and its ordering key.
             */
            keeps_keys_for?: number;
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
            max_attempts: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The namespace of the job and of its queue, agent and schedule. Omitted for the default namespace. */
            namespace?: string;
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            on_failure?: string;
            /** @description Makes the jobs with the same key run one at a time, in the order in which they were accepted. */
            ordering_key?: string;
            /** @description An expression that computes the ordering key. A job keeps only the result. */
            ordering_key_from?: string;
            /** @description The durable step that created the job and waits for it. Omitted if there is none. */
            parent?: components["schemas"]["Parent"];
            /** @description Details of the pause. Omitted if the job is not paused. */
            paused?: components["schemas"]["Paused"];
            /** @description The handler's input, exactly as submitted. */
            payload?: unknown;
            /** @description The handler's binary input, base64-encoded. */
            payload_bytes?: string;
            /** @description The only handler version that may continue the job. It is set when the job is dispatched to a handler that pins, and removed when the job completes, or when an attempt or a retry leaves no saved progress. */
            pinned_version?: string;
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
            ready_at?: string;
            /** @description A selector for the agents that may run the job. It uses the same syntax as the selector parameter of GET /v1/agents. */
            requires?: string;
            /** @description The units of named resources that each attempt takes on its agent, in addition to a slot. */
            resources?: {
                [key: string]: number;
            };
            /** @description The value that the handler returned. */
            result?: unknown;
            /** @description The binary data that the handler returned, base64-encoded. */
            result_bytes?: string;
            /** @description True if the job completed, but its return value could not be stored. The warning gives the reason. */
            result_discarded?: boolean;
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
            run_at?: string;
            /** @description The workflow step that the job executes. Omitted if the job is not part of a run. */
            run_step?: components["schemas"]["StepRef"];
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
            started_at?: string;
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
            waiting_for?: number[];
            /** @description A problem that the last finished attempt reported, and that did not affect its outcome. */
            warning?: string;
            /** @description The workflow that run_step belongs to. Omitted for the steps of a rollout. */
            workflow?: string;
        };
        JobCancelRequest: {
            /** @description Skips or interrupts the cleanup that the job and its descendants have asked for. */
            force?: boolean;
            /** @description The reason for the cancellation. */
            reason?: string;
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
            payload_bytes?: string;
            /** @description The handler version to pin the job to, or "none" to remove its pin. */
            pinned_version?: string;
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
            run_at?: string;
        };
        JobChildren: {
            children: components["schemas"]["Child"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
        };
        JobError: {
            /**
             * Format: int64
             * @description The job's ID.
             */
            job: number;
            /** @description The reason that the job could not be changed. */
            message: string;
        };
        JobEvents: {
            /** @description The job's events, oldest first. Events that have been dropped from the event feed are omitted. */
            events: components["schemas"]["Event"][];
        };
        JobList: {
            jobs: components["schemas"]["Job"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            /** @description A preview of each job, in the same order as the jobs. Present only if the brief parameter is set. */
            previews?: components["schemas"]["JobPreview"][];
            /**
             * Format: int64
             * @description The number of jobs that were scanned because no index covers the whole filter. A scan stops after half a second, so a page can be short or empty even though more jobs match.
             */
            scanned?: number;
        };
        JobLog: {
            /**
             * Format: int64
             * @description The number of the last attempt that the request covers, or 0 if the job has no attempts yet.
             */
            attempt: number;
            /** @description A summary of the log lines that are missing from this page. The gap.lines and gap.bytes fields are totals for all gaps, and gap.after is the position of the first gap. To find each gap, look for log lines that have a dropped_lines field. */
            gap?: components["schemas"]["LogGap"];
            /** Format: int64 */
            job: number;
            /** @description The log lines, in order. */
            lines: components["schemas"]["LogLine"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            /**
             * @description The job's current state.
             * @enum {string}
             */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
        };
        JobPatch: {
            /**
             * @description How long from now until the job may run. Use it instead of run_at.
             * @example 1h30m
             */
            delay?: string | null;
            /** @description The new payload. */
            payload?: unknown;
            /** @description The payload as base64-encoded bytes, instead of the payload field. */
            payload_bytes?: string;
            /** @description The handler version that must continue the job, or "none" to let any version continue it. Only a job that has saved durable steps or a checkpoint, or has inherited a pin, can be pinned. */
            pinned_version?: string;
            /**
             * Format: int64
             * @description The new priority. Jobs with a higher priority run first.
             */
            priority?: number;
            /** @description The queue to move the job to. */
            queue?: string;
            /**
             * Format: date-time
             * @description The earliest time at which the job may run. A time in the past, or null, means immediately.
             * @example 2027-01-31T08:00:00.000Z
             */
            run_at?: string | null;
        };
        JobPreview: {
            /** @description The first 120 bytes of the payload's JSON text, or the size of a binary payload. */
            payload?: string;
            /** @description A short description of what a pending or scheduled job is waiting for. Omitted if the job itself is paused. */
            waiting?: string;
        };
        JobRetryRequest: {
            /** @description A durable step to run again, together with the steps that began after it ended. They get new idempotency keys, and the job's buffered signals are dropped. */
            from?: string;
            /** @description A failed durable step to run again. Its completed children and all later steps are kept. */
            only?: string;
            /** @description Resumes a job that has diverged. Its recorded steps keep their input and their outcomes. */
            use_recorded?: boolean;
        };
        JobSteps: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            steps: components["schemas"]["Step"][];
        };
        JobType: {
            /**
             * Format: int64
             * @description The number of connected agents that handle this type.
             */
            agents: number;
            /** @description Stops dispatch while most jobs of this type fail, and resumes it when a probe job succeeds. The default is false. */
            circuit_breaker?: boolean;
            /**
             * Format: date-time
             * @description When the circuit breaker stopped dispatch. Omitted while the circuit is closed.
             * @example 2027-01-31T08:00:00.000Z
             */
            circuit_opened_at?: string;
            /**
             * Format: date-time
             * @description When the type was first defined or paused.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description Default values for fields that a submission omits. */
            defaults?: components["schemas"]["Defaults"];
            /** @description A human-readable description. */
            description?: string;
            /** @description The options that a new job gets unless its submission sets them. Omitted in lists. */
            effective_options?: components["schemas"]["QueueOptions"][];
            /** @description Rules that specify how to handle matching failures. */
            error_rules?: components["schemas"]["ErrorPolicy"][];
            /** @description The name that jobs use in their type field. */
            name: string;
            /** @description The type's namespace. Omitted for the default namespace. */
            namespace?: string;
            /** @description The reason given for the pause. */
            pause_reason?: string;
            /** @description Whether dispatch is paused for jobs of this type. */
            paused: boolean;
            /**
             * Format: date-time
             * @description When the pause started.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_at?: string;
            /** @description The identity that paused the type. Omitted if no token was used. */
            paused_by?: string;
            /**
             * Format: date-time
             * @description When the pause expires. Omitted if it is indefinite.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_until?: string;
            /** @description How long to keep finished jobs of this type. Omitted states use the queue's retention policy. */
            retention?: components["schemas"]["Retention"];
            /**
             * Format: int64
             * @description A number that increases with every change to the definition or the pause. It is the first part of the ETag.
             */
            revision: number;
            /** @description The JSON Schema of the payload. */
            schema?: {
                [key: string]: unknown;
            } | boolean;
            /**
             * Format: date-time
             * @description When the type was last changed.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
            /** @description The identity that last changed the definition. Omitted if no token was used. */
            updated_by?: string;
        };
        JobTypeDefinition: {
            /** @description Stops dispatch while most jobs of this type fail, and resumes it when a probe job succeeds. The default is false. */
            circuit_breaker?: boolean;
            /** @description Default values for jobs of this type. A default applies when a submission omits the field. */
            defaults?: components["schemas"]["TypeDefaults"];
            /** @description A human-readable description. */
            description?: string;
            /** @description Rules that select how particular failures are handled. The first matching rule applies. */
            error_rules?: components["schemas"]["ErrorRule"][];
            /**
             * @description How long finished jobs of this type are kept.
             * @example {
             *       "completed": "1h",
             *       "failed": "30d"
             *     }
             */
            retention?: string | {
                /**
                 * @description A duration such as 250ms, 30s, 1h30m or 7d.
                 * @example 1h30m
                 */
                cancelled?: string;
                /**
                 * @description A duration such as 250ms, 30s, 1h30m or 7d.
                 * @example 1h30m
                 */
                completed?: string;
                /**
                 * @description A duration such as 250ms, 30s, 1h30m or 7d.
                 * @example 1h30m
                 */
                expired?: string;
                /**
                 * @description A duration such as 250ms, 30s, 1h30m or 7d.
                 * @example 1h30m
                 */
                failed?: string;
                /**
                 * @description A duration such as 250ms, 30s, 1h30m or 7d.
                 * @example 1h30m
                 */
                timed_out?: string;
            };
            /** @description The JSON Schema for payloads (draft 4 to 2020-12), up to 64 KiB. External references are not allowed. Jobs whose payload does not match are rejected. */
            schema?: {
                [key: string]: unknown;
            } | boolean;
        };
        JobTypeList: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            types: components["schemas"]["JobType"][];
        };
        JoinRequest: {
            /**
             * @description The cluster address (host and port) of another node.
             * @example 10.0.0.2:7701
             */
            address: string;
        };
        JoinToken: {
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            created_by?: string;
            description?: string;
            /**
             * Format: date-time
             * @description When the join token stops working. Enrolled agents are not affected.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at: string;
            /** @description What the enrolled agents may claim. */
            grant: components["schemas"]["AgentGrant"];
            /** @description The join token's ID, which is not secret. */
            id: string;
            /**
             * Format: int64
             * @description The number of agents that can enroll.
             */
            max_uses: number;
            /** @description The name of the namespace. It is empty for the default namespace. */
            namespace?: string;
            /** @description Whether an administrator must approve each agent. */
            require_approval?: boolean;
            /**
             * Format: int64
             * @description The number of agents that have enrolled.
             */
            uses: number;
        };
        JoinTokenList: {
            /** @description The unexpired join tokens, sorted by ID. */
            join_tokens: components["schemas"]["JoinToken"][];
            /** @description The cursor for the next page. Omitted on the last page. */
            next_cursor?: string;
        };
        JoinTokenRequest: {
            /** @description What the join token is used for. */
            description?: string;
            /**
             * @description How long agents can enroll. The default is one hour.
             * @example 1h30m
             */
            expires_in?: string;
            /** @description What the enrolled agents may claim. */
            grant?: components["schemas"]["AgentGrant"];
            /**
             * Format: int64
             * @description The number of agents that can enroll. The default is 1.
             */
            max_uses?: number;
            /** @description Whether an administrator must approve each agent. */
            require_approval?: boolean;
        };
        KeyUsage: {
            /**
             * Format: int64
             * @description The effective concurrency limit. This is the limit declared for the key. If no limit is declared, it is the limit that the newest jobs specify.
             */
            concurrency?: number;
            /** @description The concurrency, rate or fairness key. */
            key: string;
            /** @description The effective rate limit. This is the rate declared for the key. If no rate is declared, it is the rate that the newest jobs specify. */
            rate?: components["schemas"]["RateLimit"];
            /**
             * Format: int64
             * @description The number of units in use under the concurrency limit.
             */
            running?: number;
            /**
             * @description The time until the rate limit allows the next job to start.
             * @example 1h30m
             */
            starts_in?: string;
            /** @description Per-queue usage for the tenant that this fairness key identifies. */
            tenant_usage?: components["schemas"]["TenantUsage"][];
            /**
             * Format: int64
             * @description The number of jobs waiting for the key's concurrency or rate limit.
             */
            waiting?: number;
            /** @description True if counting stopped early, so more jobs may be waiting than the waiting field reports. */
            waiting_is_lower_bound?: boolean;
        };
        Limit: {
            /**
             * Format: int64
             * @description The maximum number of units that running jobs with this key can use at the same time. Each job uses one unit by default.
             */
            concurrency?: number;
            /** @description True if a limit was declared for this exact key or pattern. False if the key is listed only because jobs use it. */
            declared: boolean;
            /** @description A human-readable description. */
            description?: string;
            /** @description A key, or a prefix followed by *. A pattern applies the limit to each matching key separately. */
            key: string;
            /** @description The limit's namespace. Omitted for the default namespace. */
            namespace?: string;
            /** @description Details of the pause that blocks jobs with this key. Omitted if the key is not paused. */
            paused?: components["schemas"]["Paused"];
            /** @description The maximum rate at which jobs with this key can start, measured in units. Each job uses one unit by default. */
            rate?: components["schemas"]["RateLimit"];
            /**
             * Format: int64
             * @description A number that increases with every change. It is the first part of the ETag.
             */
            revision?: number;
            /**
             * Format: date-time
             * @description When the limit was declared or last changed. Omitted if no limit is declared.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at?: string;
            /** @description The identity that declared or last changed the limit. */
            updated_by?: string;
            /** @description The key's current usage, as reported by the leader. Absent if the key is a pattern, if no job currently uses the key, or if the cluster has no leader. */
            usage?: components["schemas"]["KeyUsage"];
            /**
             * Format: int64
             * @description The fair-queue weight of the tenant with this fairness key, relative to the default weight of 1.
             */
            weight?: number;
        };
        LimitList: {
            limits: components["schemas"]["Limit"][];
            /**
             * Format: int64
             * @description The number of keys in use that are not listed. Use a longer prefix to find them.
             */
            omitted_keys?: number;
        };
        LimitRequest: {
            /**
             * Format: int64
             * @description The maximum number of units that jobs with this key may use at the same time. A job uses one unit by default. If you omit this field, the limit that the jobs were submitted with applies.
             */
            concurrency?: number;
            /** @description A human-readable description. */
            description?: string;
            /** @description The maximum rate at which jobs with this key may start, in units per period. A job uses one unit by default. If you omit this field, the rate limit that the jobs were submitted with applies. */
            rate?: components["schemas"]["RateLimit"];
            /**
             * Format: int64
             * @description The share of the tenant with this fairness key, or of the queue for the key queue:NAME, relative to the default weight of 1.
             */
            weight?: number;
        };
        LimitRequestPatch: {
            /** @description The maximum number of units that jobs with this key may use at the same time. A job uses one unit by default. If you omit this field, the limit that the jobs were submitted with applies. */
            concurrency?: number | null;
            /** @description A human-readable description. */
            description?: string | null;
            /** @description The maximum rate at which jobs with this key may start, in units per period. A job uses one unit by default. If you omit this field, the rate limit that the jobs were submitted with applies. */
            rate?: components["schemas"]["RateLimitPatch"] | null;
            /** @description The share of the tenant with this fairness key, or of the queue for the key queue:NAME, relative to the default weight of 1. */
            weight?: number | null;
        };
        LogGap: {
            /**
             * Format: int64
             * @description The sequence number of the last line before the gap.
             */
            after: number;
            /** Format: int64 */
            attempt: number;
            /**
             * Format: int64
             * @description The approximate size of the missing lines in bytes.
             */
            bytes: number;
            /**
             * Format: int64
             * @description The number of missing lines.
             */
            lines: number;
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
            dropped_bytes?: number;
            /**
             * Format: int64
             * @description The number of lines dropped immediately before this one.
             */
            dropped_lines?: number;
            /** Format: int64 */
            fence: number;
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
            also_paused?: components["schemas"]["PausedSchedule"][];
            /**
             * Format: int64
             * @description The number of schedules that changed. Unlike the lists, it is the same for a resent request.
             */
            changed: number;
            /** @description The names of the matching schedules that you may view but not change. */
            denied?: string[];
            /** @description True if this was a dry run and nothing was changed. */
            dry_run?: boolean;
            /** @description The names of the schedules for which the window starts or ends. */
            schedules: string[];
            /** @description The name of the maintenance window. Omitted if there was no window to end. */
            window?: string;
        };
        Member: {
            /** @description The address at which other nodes connect to this node. */
            address: string;
            /** @description Whether the leader has had recent contact with the node. */
            alive: boolean;
            /**
             * Format: int64
             * @description The index of the last log entry that the node has applied.
             */
            applied: number;
            /** @description The state of the continuous backup. Omitted if the node runs without --backup-to. Only the leader uploads, so a follower reports nothing but the location. */
            backup?: components["schemas"]["BackupStatus"];
            /**
             * Format: date-time
             * @description When the leader will raise the cluster version. Present only for the leader, once every node supports a newer version.
             * @example 2027-01-31T08:00:00.000Z
             */
            cluster_version_rises_at?: string;
            /** @description Misconfigured nodes that this node has seen in the last two minutes. A node is listed if it has the same cluster key but belongs to another cluster, if it duplicates a node ID, or if it is a member that the leader has no record of. Each entry includes the fix. */
            conflicts?: string[];
            /** @description A description of a problem with the node's disk. Omitted if there is no known problem. */
            disk_problem?: string;
            /** @description A description of a data mismatch between this node and another node, with the log index and each node's checksum. Present only while the mismatch is unresolved, which means that neither node's data matches a majority of the nodes. */
            divergence?: string;
            /** @description Whether the node is moving its agents to other nodes and rejecting new agents. */
            draining?: boolean;
            /** @description The address of the node's HTTP API. */
            http?: string;
            /** @description The node's permanent ID. */
            id: string;
            /** @description The progress of the snapshot that the node is receiving. Omitted if it is not receiving a snapshot. */
            installing?: components["schemas"]["SnapshotProgress"];
            /**
             * Format: int64
             * @description The number of log entries by which the node is behind the leader.
             */
            lag: number;
            /**
             * Format: date-time
             * @description The time of the leader's last contact with the node.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_contact?: string;
            /** @description Whether the node is the leader. */
            leader: boolean;
            /**
             * Format: int64
             * @description The newest cluster version that the node supports. Omitted if it is unknown.
             */
            max_cluster_version?: number;
            /** @description The node's memory limit and usage. Omitted if the node has not reported them. */
            memory?: components["schemas"]["Memory"];
            /**
             * @description The typical duration of the node's recent writes to its log. Omitted unless the disk is slow.
             * @example 1h30m
             */
            slow_disk?: string;
            /** @description True if no leader was available, so this entry reflects only the responding node's view. */
            stale?: boolean;
            /** @description The node's state: ready, joining, installing (receiving a snapshot), restoring, draining, degraded, stopping, stopped, unreachable, or unknown if no leader is available. */
            state: string;
            /** @description The reason that writes are stalled on the node. Omitted if writes are not stalled. */
            stuck?: string;
            /** @description The IANA release of the node's time zone data, such as 2026f. For the built-in copy, which applies if the machine has no data, it is the Go version, such as go1.26.8. Omitted if it is unknown. */
            tzdata_version?: string;
            /** @description The Orrery version that the node runs. */
            version?: string;
            /** @description Whether the node counts toward the quorum. A new node becomes a voter after it has caught up. */
            voter: boolean;
        };
        Memory: {
            full?: boolean;
            /** Format: int64 */
            limit: number;
            /** Format: int64 */
            used: number;
        };
        Namespace: {
            /**
             * Format: int64
             * @description The number of connected agents.
             */
            agents: number;
            /**
             * Format: date-time
             * @description The time at which the namespace was created. Omitted for the default namespace.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at?: string;
            /** @description The identity that created the namespace. */
            created_by?: string;
            /** @description A human-readable description. */
            description?: string;
            /** @description The number of jobs in each state. States with no jobs are omitted. */
            jobs: {
                [key: string]: number;
            };
            name: string;
            /** @description How long finished jobs in the namespace are retained. Omitted values default to the cluster settings. */
            retention?: components["schemas"]["Retention"];
            /**
             * Format: int64
             * @description A number that increases with every change. It is the first part of the ETag.
             */
            revision: number;
            /**
             * Format: int64
             * @description The number of schedules.
             */
            schedules: number;
            /**
             * Format: int64
             * @description The number of secrets. They are deleted with the namespace.
             */
            secrets?: number;
            /**
             * Format: int64
             * @description The number of defined job types.
             */
            types: number;
        };
        NamespaceList: {
            /** @description The default namespace first, then the others ordered by name. */
            namespaces: components["schemas"]["Namespace"][];
        };
        NamespaceQuotas: {
            /**
             * Format: int64
             * @description The maximum number of connected agents.
             */
            agents?: number;
            /** @description The name of the namespace. */
            namespace: string;
            /**
             * Format: int64
             * @description The maximum number of pending and scheduled jobs, and of dead letters that owe a rollback.
             */
            pending_jobs?: number;
            /**
             * Format: int64
             * @description The maximum size of the rows that stay in memory, such as schedules, job types and queues.
             */
            resident_bytes?: number;
            /**
             * Format: int64
             * @description A number that changes with the quotas. It is the first part of the ETag.
             */
            revision: number;
            /**
             * Format: int64
             * @description The maximum uncompressed size of the stored jobs, logs, batches and runs, including finished ones.
             */
            stored_bytes?: number;
            /**
             * Format: int64
             * @description The maximum number of open streams, calls and waiting requests on each node.
             */
            streams?: number;
            /**
             * Format: int64
             * @description The maximum number of new jobs and runs per minute.
             */
            submissions_per_minute?: number;
            /**
             * Format: int64
             * @description The maximum number of unfinished workflow runs, not counting child runs.
             */
            unfinished_runs?: number;
            /** @description The usage of every quota, including those that are not set. */
            usage: components["schemas"]["QuotaUsage"][];
        };
        NamespaceRequest: {
            /** @description A human-readable description. */
            description?: string;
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
        NestedStep: {
            /** @description The number of stored iterations in which the step has each state. */
            states: {
                [key: string]: number;
            };
            /** @description The step's ID. */
            step: string;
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
            paused_until?: string;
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
            awaiting_turn?: number;
            /**
             * Format: date-time
             * @description The time at which the operation was started.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The identity that started the operation. */
            created_by?: string;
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
            finished_at?: string;
            /** @description Whether the jobs that the operation cancels skip their cleanup. */
            force?: boolean;
            /**
             * Format: int64
             * @description The operation's ID, from the same sequence as job IDs.
             */
            id: number;
            /**
             * Format: int64
             * @description The highest job ID at the time the operation started. The operation ignores jobs with a higher ID.
             */
            max_job_id: number;
            /** @description The namespace of the operation's jobs. Omitted for the default namespace. */
            namespace?: string;
            /**
             * Format: int64
             * @description The maximum number of jobs to change per second.
             */
            per_second?: number;
            /**
             * Format: int64
             * @description The ID of the last job that the operation has examined.
             */
            position: number;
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
            total_is_lower_bound?: boolean;
        };
        OperationList: {
            operations: components["schemas"]["Operation"][];
        };
        OperationPreview: {
            /**
             * @description The action that would be applied to each job.
             * @enum {string}
             */
            action: "cancel" | "retry" | "delete" | "set";
            /**
             * Format: int64
             * @description The number of jobs that a retry leaves out of matched, because they were cancelled during a saga that is still undecided.
             */
            cancelled_sagas?: number;
            /** @description The filter as it would be stored, with explicit states and absolute timestamps. */
            filter: string;
            /**
             * Format: int64
             * @description The number of jobs that currently match.
             */
            matched: number;
            /** @description True if counting stopped after 2 seconds, so more jobs match than reported. */
            matched_is_lower_bound: boolean;
            /** @description The IDs of the first 100 dead letters that a retry leaves out of matched, because they can be retried only from a step. */
            need_step?: number[];
            /**
             * Format: int64
             * @description The number of jobs that a retry leaves out of matched, because they can be retried only through their run or root job.
             */
            owned?: number;
            /**
             * Format: int64
             * @description The number of matched jobs whose undecided sagas the retry would continue. Their steps with an unknown outcome run again.
             */
            undecided_sagas?: number;
        };
        OperationRequest: {
            /**
             * @description The action to apply to each job. The cancel action also asks running jobs to stop. The retry action applies to dead letters unless the filter specifies other states. The delete action applies to finished jobs, and the set action edits waiting jobs.
             * @enum {string}
             */
            action: "cancel" | "retry" | "delete" | "set";
            /** @description The filter that selects the jobs. {} selects all jobs. */
            filter: {
                /** @description Only jobs whose current or last attempt is on one of these agents. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                agent?: string | string[];
                /** @description Only jobs in one of these batches. */
                batch?: string | string[];
                /** @description Only jobs with this correlation ID. */
                correlation_id?: string;
                /** @description Only jobs submitted at or after this time. Use an RFC 3339 timestamp, or a duration before now such as 24h. */
                created_after?: string;
                /** @description Only jobs submitted before this time. */
                created_before?: string;
                /** @description Only jobs whose last error contains this string, in any case. Unlike text, it does not search payloads. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                error?: string;
                /** @description Only dead-letter jobs in this error group. An error group contains jobs that failed in a similar way. GET /v1/dead-letters lists the groups. */
                error_group?: string;
                /** @description Only jobs whose last error is of one of these kinds. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                error_kind?: string | string[];
                /** @description Only jobs that finished at or after this time. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                finished_after?: string;
                /** @description Only jobs that finished before this time. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                finished_before?: string;
                metadata?: {
                    [key: string]: string;
                };
                /** @description Only jobs with this ordering key. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                ordering_key?: string;
                /** @description Only unsuccessful jobs that can be retried only through their run or root job. */
                owned?: string;
                /** @description Only jobs that are pinned to this handler version. Completed jobs are not pinned. */
                pinned_version?: string;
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
            /** @description Makes the cancel action skip the cleanup that handlers have asked for. */
            force?: boolean;
            /**
             * Format: int64
             * @description The maximum number of jobs to change per second. By default, the operation runs as fast as it can without delaying other work.
             */
            per_second?: number;
            /** @description The reason for the operation. It is stored with the jobs that the operation cancels. */
            reason?: string;
            /** @description The job fields to change when the action is set or retry. The retry action can change only the payload and queue of dead letters. */
            set?: components["schemas"]["JobPatch"];
        };
        OutdatedType: {
            /** @description The newest handler version among the connected agents. */
            newest: string;
            type: string;
            /** @description The handler version on this agent. Absent if the agent reports no version. */
            version?: string;
        };
        OverdueDeadline: {
            /**
             * Format: date-time
             * @description The deadline.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description A human-readable description of what the deadline causes. */
            effect: string;
            /**
             * Format: int64
             * @description The ID of the job, if the deadline belongs to one.
             */
            job?: number;
            /** @description The namespace of the job or run. Omitted for the default namespace. */
            namespace?: string;
            /**
             * Format: int64
             * @description The ID of the run, if the deadline belongs to one.
             */
            run?: number;
        };
        OverdueSchedule: {
            /** @description The schedule's name. */
            name: string;
            /** @description The schedule's namespace. Omitted for the default namespace. */
            namespace?: string;
            /** @description The expected outcomes, oldest first. The schedule's history records the actual ones. */
            ticks: components["schemas"]["Tick"][];
        };
        OverdueWork: {
            /** @description The deadlines of jobs and runs that have passed, or that pass before jobs can start. */
            deadlines?: components["schemas"]["OverdueDeadline"][];
            /** @description True if there were too many jobs or runs to list all of the deadlines. */
            more_deadlines?: boolean;
            /** @description Every schedule that has overdue ticks and is not paused itself. */
            schedules?: components["schemas"]["OverdueSchedule"][];
        };
        Overview: {
            agents: components["schemas"]["AgentTotals"];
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
            job: number;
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
        PauseRequest: {
            /**
             * @description How long to pause, counted from now. Use it instead of the until field.
             * @example 1h30m
             */
            for?: string;
            /** @description The reason for the pause. */
            reason?: string;
            /**
             * Format: date-time
             * @description When to resume automatically. If you omit both this field and the 'for' field, the pause lasts until you resume manually.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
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
        PermissionCheck: {
            /** @description Whether the client has the permission. */
            allowed: boolean;
            /** @description The missing permission. Omitted if the client has the permission. */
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
            fires_at: string;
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
            planned_at: string;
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
            hint_parts?: components["schemas"]["AdvicePart"][];
            /**
             * Format: int64
             * @description The ID of the job that the request conflicts with.
             */
            job?: number;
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
        PurgeRequest: {
            /** @description Count the matching jobs without changing them. */
            dry_run?: boolean;
            /** @description The filter parameters of GET /v1/jobs, as an object or as a query string such as type=a&queue=b. */
            filter?: {
                /** @description Only jobs whose current or last attempt is on one of these agents. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                agent?: string | string[];
                /** @description Only jobs in one of these batches. */
                batch?: string | string[];
                /** @description Only jobs with this correlation ID. */
                correlation_id?: string;
                /** @description Only jobs submitted at or after this time. Use an RFC 3339 timestamp, or a duration before now such as 24h. */
                created_after?: string;
                /** @description Only jobs submitted before this time. */
                created_before?: string;
                /** @description Only jobs whose last error contains this string, in any case. Unlike text, it does not search payloads. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                error?: string;
                /** @description Only dead-letter jobs in this error group. An error group contains jobs that failed in a similar way. GET /v1/dead-letters lists the groups. */
                error_group?: string;
                /** @description Only jobs whose last error is of one of these kinds. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                error_kind?: string | string[];
                /** @description Only jobs that finished at or after this time. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                finished_after?: string;
                /** @description Only jobs that finished before this time. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                finished_before?: string;
                metadata?: {
                    [key: string]: string;
                };
                /** @description Only jobs with this ordering key. This filter is not indexed, so it requires a scan. See the scanned field of the response. */
                ordering_key?: string;
                /** @description Only unsuccessful jobs that can be retried only through their run or root job. */
                owned?: string;
                /** @description Only jobs that are pinned to this handler version. Completed jobs are not pinned. */
                pinned_version?: string;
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
            /** @description The IDs of the jobs to delete. Jobs that are not in the dead-letter queue are skipped. */
            ids?: number[];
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
            completed_last_minute: number;
            /** @description The number of jobs in each state. States with no jobs are omitted. */
            counts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out in the last minute. The one-minute window can lag by up to ten seconds.
             */
            failed_last_minute: number;
            /**
             * Format: int64
             * @description The number of pending jobs that no agent can run, according to the health check no_agent. Present only in queue lists.
             */
            jobs_without_agent?: number;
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
            oldest_waiting_at?: string;
            /**
             * Format: int64
             * @description The number of tenants that are not listed.
             */
            omitted_tenants?: number;
            /**
             * Format: int64
             * @description The number of job types that are not listed.
             */
            omitted_types?: number;
            paused: boolean;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_at?: string;
            /** @description The identity that paused the queue. */
            paused_by?: string;
            /**
             * Format: date-time
             * @description When the pause expires. Omitted if it is indefinite.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_until?: string;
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
        QueueBacklog: {
            /**
             * Format: int64
             * @description The number of jobs that are pending, dispatched or running, or that wait for an earlier job with their ordering key. Waiting jobs do not count while the queue is paused. Delayed, retrying and suspended jobs count once they are due.
             */
            backlog: number;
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
        QueueList: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            queues: components["schemas"]["Queue"][];
        };
        QueueOptions: {
            options: components["schemas"]["EffectiveOption"][];
            /** @description The queues, as the submission or the job type selects them, whose agents declare the same options. Omitted for the entry that applies to all other queues. */
            queues?: string[];
        };
        QuotaLimits: {
            /**
             * Format: int64
             * @description The maximum number of connected agents.
             */
            agents?: number;
            /**
             * Format: int64
             * @description The maximum number of pending and scheduled jobs, and of dead letters that owe a rollback.
             */
            pending_jobs?: number;
            /**
             * Format: int64
             * @description The maximum size of the rows that stay in memory, such as schedules, job types and queues.
             */
            resident_bytes?: number;
            /**
             * Format: int64
             * @description The maximum uncompressed size of the stored jobs, logs, batches and runs, including finished ones.
             */
            stored_bytes?: number;
            /**
             * Format: int64
             * @description The maximum number of open streams, calls and waiting requests on each node.
             */
            streams?: number;
            /**
             * Format: int64
             * @description The maximum number of new jobs and runs per minute.
             */
            submissions_per_minute?: number;
            /**
             * Format: int64
             * @description The maximum number of unfinished workflow runs, not counting child runs.
             */
            unfinished_runs?: number;
        };
        QuotaLimitsPatch: {
            /** @description The maximum number of connected agents. */
            agents?: number | null;
            /** @description The maximum number of pending and scheduled jobs, and of dead letters that owe a rollback. */
            pending_jobs?: number | null;
            /** @description The maximum size of the rows that stay in memory, such as schedules, job types and queues. */
            resident_bytes?: number | null;
            /** @description The maximum uncompressed size of the stored jobs, logs, batches and runs, including finished ones. */
            stored_bytes?: number | null;
            /** @description The maximum number of open streams, calls and waiting requests on each node. */
            streams?: number | null;
            /** @description The maximum number of new jobs and runs per minute. */
            submissions_per_minute?: number | null;
            /** @description The maximum number of unfinished workflow runs, not counting child runs. */
            unfinished_runs?: number | null;
        };
        QuotaUsage: {
            /** @description The name of the quota, such as pending_jobs. */
            name: string;
            /**
             * Format: int64
             * @description The current usage. For streams, it covers only the node that responded. Submissions are counted only while their quota is set.
             */
            used: number;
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
            key_from?: string;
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
            when_full?: "queue" | "drop" | "cancel_oldest" | "keep_newest";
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
        RateLimitPatch: {
            /** @description The number of units that jobs can consume in a single burst after an idle period. By default, jobs start at evenly spaced intervals. */
            burst?: number | null;
            /**
             * Format: int64
             * @description The number of units available in each period. A job consumes its units when it starts.
             */
            n?: number;
            /**
             * @description The length of the period.
             * @example 1h30m
             */
            per?: string;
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
        ReasonRequest: {
            /** @description The reason for the action. */
            reason?: string;
        };
        RemoveRequest: {
            /** @description Remove the node even if the remaining nodes cannot form a quorum right now. The removal takes effect once enough nodes are reachable. */
            force?: boolean;
            /**
             * @description The ID of the node to remove.
             * @example n-k3xq7w2abc
             */
            id: string;
        };
        ResourceChange: {
            /**
             * @description The type of change. adopt adds a resource to the set without changing its definition.
             * @enum {string}
             */
            action: "create" | "update" | "delete" | "adopt";
            /** @description A unified diff of the definition as YAML. Only a dry run returns it. */
            diff?: string;
            /** @description The kind of resource, such as schedule. */
            kind: string;
            /** @description The resource's name. Omitted for the settings. */
            name?: string;
            /** @description The resource's namespace. Omitted for the default namespace and for cluster-wide resources. */
            namespace?: string;
            /** @description Possible mistakes in a valid definition. */
            warnings?: string[];
        };
        ResourceExport: {
            /** @description One file for each kind of resource in each namespace. */
            files: components["schemas"]["ResourceFile"][];
        };
        ResourceFile: {
            /** @description One or more YAML documents. GET /v1/schemas/resources.json describes them. */
            content: string;
            /** @description The file's name, which is used in error messages. */
            path: string;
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
        RetentionPatch: {
            /** @description How long to keep jobs in the cancelled state. If omitted, the period is inherited from a broader retention policy. */
            cancelled?: string | null;
            /** @description How long to keep jobs in the completed state. If omitted, the period is inherited from a broader retention policy. */
            completed?: string | null;
            /** @description How long to keep jobs in the expired state. If omitted, the period is inherited from a broader retention policy. */
            expired?: string | null;
            /** @description How long to keep jobs in the failed state. If omitted, the period is inherited from a broader retention policy. */
            failed?: string | null;
            /** @description How long to keep jobs in the timed_out state. If omitted, the period is inherited from a broader retention policy. */
            timed_out?: string | null;
        };
        RetriedJob: {
            /** @description The names of the buffered signals that are dropped. */
            dropped_signals?: string[];
            /** Format: int64 */
            id: number;
            /** @description Names the steps that ran after the retried step had failed. If they reversed earlier work, as a refund does, this retry does not restore it. */
            reactions?: string[];
            /** @description The steps that run again if the handler reaches them. */
            steps: components["schemas"]["RetriedStep"][];
            type: string;
        };
        RetriedStep: {
            /** @description Whether the step keeps its completed children and resumes the others. */
            keeps_children?: boolean;
            /** @description Step, sleep, wait, invoke, map, race or detach. */
            kind: string;
            name: string;
            /**
             * Format: int64
             * @description The number of completed children that run again.
             */
            repeated_children?: number;
            /**
             * Format: int64
             * @description The number of other children that start again, and repeat their completed steps.
             */
            restarted_children?: number;
            /** @description Completed, failed or cancelled. */
            state: string;
        };
        RetryAdvice: {
            /** @description A durable step to run again, together with the steps that began after it ended. They get new idempotency keys, and the job's buffered signals are dropped. */
            from?: string;
            /**
             * Format: int64
             * @description The job to retry, which can be an ancestor or a descendant of the explained job.
             */
            job: number;
            /** @description A failed durable step to run again. Its completed children and all later steps are kept. */
            only?: string;
            /** @description Resumes a job that has diverged. Its recorded steps keep their input and their outcomes. */
            use_recorded?: boolean;
        };
        RetryPlan: {
            /**
             * Format: int64
             * @description A job that no longer waits for the retried child. The child runs alone, and that parent keeps the recorded failure. Omitted if there is none.
             */
            former_parent?: number;
            /** @description The jobs whose steps the retry changes. For a step that starts its children again, it includes the child that failed. */
            jobs: components["schemas"]["RetriedJob"][];
            /**
             * Format: int64
             * @description The job's revision. Send it in the retry's If-Match header.
             */
            revision: number;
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
            no_jitter?: boolean;
            /** @description Retry only the errors that match one of these patterns: an error kind such as timeout, a string of the form "kind: message", an exit code such as exit:75, or an HTTP status such as http:429 or http:5xx. In a kind or message, * matches any text. The default is all errors. A lost attempt is retried regardless of this field. */
            on?: string[];
        };
        RetryPolicyPatch: {
            /** @description How the delay grows. The default is exponential. */
            backoff?: ("exponential" | "linear" | "fixed" | "list") | null;
            /** @description The delay before each retry, for list backoff. The last delay is repeated for any further retries. */
            delays?: string[] | null;
            /** @description Never retry the errors that match one of these patterns, even if they match the on field. */
            except?: string[] | null;
            /** @description The first delay. The default is 1s. */
            initial?: string | null;
            /** @description The longest delay. The default is 10m. */
            max?: string | null;
            /** @description The growth factor for exponential backoff. The default is 2. */
            multiplier?: number | null;
            /** @description Disables the random jitter of ±25%. */
            no_jitter?: boolean | null;
            /** @description Retry only the errors that match one of these patterns: an error kind such as timeout, a string of the form "kind: message", an exit code such as exit:75, or an HTTP status such as http:429 or http:5xx. In a kind or message, * matches any text. The default is all errors. A lost attempt is retried regardless of this field. */
            on?: string[] | null;
        };
        RetryRunRequest: {
            /** @description Allows the retry to replace jobs that have completed durable steps, which then run again. */
            force?: boolean;
            /** @description The ID of a step to run again even if it completed, together with all steps that follow it. */
            from?: string;
        };
        RoleBinding: {
            /** @description The namespace in which the role applies, or * for all namespaces and the cluster itself. */
            namespace: string;
            /** @description Narrows the role to the jobs in these queues. A trailing * matches by prefix. */
            queues?: string[];
            /** @description One of admin, operator, submitter, approver, viewer, agent, metrics and backup. */
            role: string;
            /** @description The secrets that the role's jobs and workflows may use. A trailing * matches by prefix. This field adds a permission, and does not narrow the role. */
            secrets?: string[];
            /** @description Narrows the role to the jobs of these types. A trailing * matches by prefix. */
            types?: string[];
            /** @description Narrows the role to these workflows and their runs. A trailing * matches by prefix. */
            workflows?: string[];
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
        RollbackRequest: {
            /** @description Whether to also roll back the agents that a newer rollout with the same lock has changed. By default, they are reported as not restored. */
            force?: boolean;
            /** @description The reason for the rollback. */
            reason?: string;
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
        RolloutPlan: {
            /** @description The targets and their batches, given the agents that are registered and connected now. */
            targets: components["schemas"]["RolloutTarget"][];
        };
        RolloutRequest: {
            /** @description Whether each batch after the first needs an approval, which is requested after the other gates. The rollout must have more than one batch. */
            approval?: boolean;
            /** @description The sizes of the batches, each a count or a percentage. The last size repeats. The default is 1, and then 25%. */
            batch?: string[];
            /** @description The program and arguments to run once on each target. The agents need the exec handler. Set either command or workflow. */
            command?: string[];
            /**
             * @description How long to wait between batches.
             * @example 1h30m
             */
            delay?: string;
            /** @description The program and arguments to run on each target after its command or workflow has succeeded. The check is tried up to 10 times, about 3 seconds apart, before the target fails. */
            health_command?: string[];
            /** @description The name of a workflow to run between batches, after the delay. Its input has the fields batch (the number of the finished batch) and agents (the IDs of that batch's agents). If it fails, the rollout fails. */
            health_workflow?: string;
            /** @description Repeating a request with the same key and body returns the original run, for as long as that run is retained. You can also send the key in the Idempotency-Key header. */
            idempotency_key?: string;
            /** @description The input of workflow. */
            input?: unknown;
            /** @description The name of a lock. Rollouts with the same lock never work on the same agent concurrently, and an older one skips the agents that a newer one has changed. */
            lock?: string;
            /** @description A selector, such as env=prod. Every registered agent that matches is a target, even if it is offline. Use id=* for all agents. */
            match: string;
            /**
             * @description The policy for a target that is offline before its work starts. The default is fail, which counts the target as unreachable.
             * @enum {string}
             */
            offline?: "fail" | "skip" | "wait";
            /**
             * @description The action when too many targets have failed or are unreachable. With rollback, a failed gate or a cancellation also starts a rollback. The default is rollback if rollback_command is set, and otherwise fail.
             * @enum {string}
             */
            on_budget_exceeded?: "fail" | "pause" | "rollback";
            /** @description The queue for the commands. Every target must serve it. It does not apply to workflows. */
            queue?: string;
            /** @description The program and arguments that roll back command. A rollback runs it on every target on which command started, even if command failed. */
            rollback_command?: string[];
            /** @description The name of a label. Each batch is spread across the label's values. */
            spread?: string;
            /** @description Tags for finding the run. */
            tags?: string[];
            /** @description How many of the matching agents are targets: a count, chosen at random, or a percentage, chosen by ID. The default is 100%. */
            target?: string;
            /**
             * @description The maximum duration of each command. It does not apply to workflows.
             * @example 1h30m
             */
            timeout?: string;
            /** @description How many targets may fail in total, as a count or a percentage. The default is 0. */
            tolerate?: string;
            /** @description How many targets may be unreachable in total, as a count or a percentage. The default is 0. */
            tolerate_unreachable?: string;
            /**
             * @description How long a target may be offline after its work has started. The default is 5m.
             * @example 1h30m
             */
            unreachable_after?: string;
            /** @description The name of a workflow to run once for each target. Its steps run on the target, and a rollback runs their compensations. */
            workflow?: string;
        };
        RolloutTarget: {
            /** @description The agent's ID. */
            agent: string;
            /**
             * Format: int64
             * @description The batch in which the target last started or, if it is pending, is expected to start. Batches are numbered from 1.
             */
            batch?: number;
            /** @description Why the target has not succeeded. */
            error?: components["schemas"]["RunError"];
            /**
             * Format: int64
             * @description The target's job, if the step runs one job per agent.
             */
            job?: number;
            /** @description One of running, restored or failed. Absent unless a rollback has reached the target and had something to undo. */
            rollback?: string;
            /** @description Why the target could not be restored. */
            rollback_error?: components["schemas"]["RunError"];
            /**
             * Format: int64
             * @description The job that restores the target, if its rollback is a single job.
             */
            rollback_job?: number;
            /**
             * Format: int64
             * @description The child run that restores the target, if its rollback is not a single job.
             */
            rollback_run?: number;
            /**
             * Format: int64
             * @description The target's child run, if the step runs several steps or a workflow per agent.
             */
            run?: number;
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
            unreachable_after?: string;
        };
        Run: {
            /** @description Set if the run works on one target of a step with an "agents" field. Its jobs and calls then go to that agent, unless their step has "pin: false". */
            agent?: components["schemas"]["RunAgent"];
            /** @description Whether a step of the run, or of one of its loops, is waiting for approval. */
            awaiting_approval?: boolean;
            /** @description Whether the overlap policy of the run's schedule keeps the run pending until the schedule's earlier runs have finished. */
            awaits_turn?: boolean;
            /** @description The trigger that started the run. Omitted if a client started it directly. */
            cause?: components["schemas"]["RunCause"];
            /** @description Set if the parent run or a user has asked this finished run to roll back, or to repeat the compensations that failed. */
            compensation_requested?: boolean;
            /** @description Runs with the same key share the workflow's concurrency limit. */
            concurrency_key?: string;
            /**
             * Format: date-time
             * @description The time at which the run was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The identity that started the run. A run that a step starts inherits it. For an event trigger or a signed webhook, it is the workflow's identity. */
            created_by?: string;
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
            finished_at?: string;
            /** @description All steps of the workflow definition. Present only if the graph parameter was set. */
            graph?: components["schemas"]["WorkflowStep"][];
            /**
             * Format: int64
             * @description The run's ID, which is lower than the IDs of its jobs.
             */
            id: number;
            /** @description The idempotency key with which the run was created. */
            idempotency_key?: string;
            /** @description The identities other than created_by that caused the run or chose its input. They cannot approve a step unless it has allow_self. */
            initiators?: string[];
            /** @description The run's input, with defaults applied. */
            input?: unknown;
            /** @description If this run is one iteration of a loop, the ID of the loop step. Omitted if the run executes a whole workflow. */
            loop_step?: string;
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
            output_omitted?: boolean;
            /** @description The step of the parent run that started this run. Omitted if the run has no parent. */
            parent?: components["schemas"]["StepRef"];
            /** @description The durable step that started the run and waits for it. Omitted if there is none. */
            parent_job?: components["schemas"]["Parent"];
            /**
             * Format: date-time
             * @description The time at which the run was paused. Omitted unless it is paused. A pending run that is paused keeps the state pending until it gets its concurrency slot.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_at?: string;
            /** @description The identity that paused the run. */
            paused_by?: string;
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
            run_as?: string;
            /** @description The schedule that started the run. The run's child runs and jobs inherit the `schedule` and `tick` fields. */
            schedule?: string;
            /** @description Signals that the run has received but no step has consumed yet. */
            signals?: components["schemas"]["Signal"][];
            /**
             * Format: date-time
             * @description The time at which the run started. Omitted while it is pending.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at?: string;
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
            base_kinds?: string[];
            /**
             * Format: int64
             * @description The exit code of the process that failed, if any.
             */
            exit_code?: number;
            /**
             * Format: int64
             * @description The status code of the HTTP response that caused the error, if any.
             */
            http_status?: number;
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
            retry_after?: string;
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
            child?: number;
            /** @description The error that prevented the item from completing. */
            error?: components["schemas"]["RunError"];
            /**
             * Format: date-time
             * @description The time at which the item finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /**
             * Format: int64
             * @description The loop item's number, starting at 1. Omitted if the step is not a loop.
             */
            item?: number;
            /**
             * Format: int64
             * @description The ID of the job that processes the item.
             */
            job?: number;
            /** @description The item's output. */
            output?: unknown;
            /** @description True if the output is too large, or comes from a job whose result was discarded. */
            output_omitted?: boolean;
            /**
             * Format: int64
             * @description The run's ID.
             */
            run: number;
            /**
             * @description The item's state.
             * @enum {string}
             */
            state: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /** @description The step's ID. */
            step: string;
        };
        RunItems: {
            items: components["schemas"]["RunItem"][];
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
        };
        RunList: {
            /**
             * Format: date-time
             * @description Set if finished_after is the start of an incident that has ended. Pass it as finished_before to leave out later failures.
             * @example 2027-01-31T08:00:00.000Z
             */
            incident_ended_at?: string;
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            runs: components["schemas"]["Run"][];
        };
        RunRequest: {
            /** @description Repeating a request with the same key and body returns the original run, for as long as that run is retained. You can also send the key in the Idempotency-Key header. */
            idempotency_key?: string;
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
            caught_error?: components["schemas"]["RunError"];
            /**
             * Format: int64
             * @description The number of times that the step has failed since it last succeeded.
             */
            consecutive_failures?: number;
            /** @description The error that prevented the step from completing. */
            error?: components["schemas"]["RunError"];
            /**
             * Format: date-time
             * @description The time at which the step finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /** @description The step's ID in the workflow definition. */
            id: string;
            /** @description The progress of a loop step. */
            items?: components["schemas"]["LoopProgress"];
            /**
             * Format: int64
             * @description The ID of the job that executes the step.
             */
            job?: number;
            /**
             * @description The step's result before its `finally` steps ran. The step stays in the running state until its `finally` steps have finished.
             * @enum {string}
             */
            outcome?: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /** @description The step's output. */
            output?: unknown;
            /** @description True if the output is too large to include in the run. The step's job or child run has the full value. */
            output_omitted?: boolean;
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
            run?: number;
            /** @description The name of the signal that a wait step waits for. */
            signal?: string;
            /**
             * Format: int64
             * @description The number of times that the step has been started.
             */
            start_count?: number;
            /**
             * Format: date-time
             * @description The time at which the step started.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at?: string;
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
        RunTimeline: {
            /**
             * Format: int64
             * @description The number of spans from which the returned spans were selected.
             */
            examined: number;
            /** @description The steps that ran inside the run's loops, at any depth. Omitted if the step parameter is set. */
            nested_steps?: components["schemas"]["NestedStep"][];
            /** @description Pass this value as the cursor parameter to examine later executions of the step. Absent on the last page. */
            next_cursor?: string;
            /** @description True if the request reached its limit on the amount of data to read, so that spans or counts may be missing. */
            partial?: boolean;
            /** @description The run's steps in the order in which they started, or the executions of the requested step. */
            spans: components["schemas"]["TimelineSpan"][];
        };
        RunWarning: {
            /**
             * Format: int64
             * @description The ID of the step's first job with this warning.
             */
            job: number;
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
            awaits_compensation?: boolean;
            /**
             * Format: int64
             * @description The number of that call.
             */
            call?: number;
            /** @description The job type of the stored compensation. Omitted if there is none. */
            compensation?: string;
            /** @description The name of the step whose child is the compensation. Omitted until it starts. */
            compensation_step?: string;
            /** @description Whether the step's function, or the children that it needed, have succeeded. */
            completed?: boolean;
            /**
             * Format: int64
             * @description The fencing token of the attempt whose call of the step's function has not reported yet.
             */
            fence?: number;
            /** @description Whether one of the step's children has completed. */
            has_completed_child?: boolean;
            /** @description Whether a call or a child may have done its work without succeeding: it crashed, timed out, was cancelled while it ran, or failed with an error that is not permanent. */
            interrupted?: boolean;
            /** @description The name of the step. */
            name: string;
            /** @description Whether the handler has declared that the step changes nothing. */
            no_effect?: boolean;
            /** @description The name of the block. */
            saga: string;
            /** @description Whether the compensation has completed. */
            undone?: boolean;
            /**
             * Format: int64
             * @description The number of the step's children that have not finished.
             */
            unfinished_children?: number;
        };
        Sagas: {
            /** @description Names the blocks whose errors the handler has caught. They are rolled back before it continues. */
            abandoned?: string[];
            /** @description True while a cancellation waits for the running steps to finish. */
            cancel_requested?: boolean;
            /** @description The finished and rolled-back blocks that have left work in place, or may have. It is limited to the latest 100 blocks and 1,000 steps. */
            closed?: components["schemas"]["ClosedSaga"][];
            /**
             * Format: int64
             * @description The number of earlier blocks that `closed` and `outcome` omit.
             */
            more_closed?: number;
            /** @description Lists the steps of all blocks by what has become of their work. Omitted if its lists would be empty. */
            outcome?: components["schemas"]["SagaOutcome"];
            /** @description Present from the start of a rollback to its end. If the job has finished, the rollback has stopped. */
            rollback?: components["schemas"]["Rollback"];
            /** @description The blocks whose rollbacks are complete. */
            rolled_back?: components["schemas"]["RolledBackSaga"][];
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
            catch_up: components["schemas"]["CatchUp"];
            /** @description A one-line description of a job of a built-in type, such as its command line or its HTTP method and URL. Omitted for other types and for workflows. */
            command?: string;
            /**
             * Format: date-time
             * @description The time at which the schedule was created.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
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
            id: number;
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
            last_duration?: string;
            /**
             * Format: int64
             * @description The ID of the most recent job or run that the schedule created.
             */
            last_job?: number;
            /**
             * Format: date-time
             * @description The planned time of the most recent tick that created a job or run.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_tick?: string;
            /** @description The schedule's name. */
            name: string;
            /** @description The namespace of the schedule and its jobs. Omitted for the default namespace. */
            namespace?: string;
            /**
             * Format: date-time
             * @description The planned time of the next tick. Omitted if there are no more ticks or the schedule is paused indefinitely.
             * @example 2027-01-31T08:00:00.000Z
             */
            next_at?: string;
            /**
             * Format: int64
             * @description The number of the schedule's jobs or runs that have not finished.
             */
            open: number;
            /** @description The IDs of the 100 most recent unfinished jobs or runs, oldest first. */
            open_jobs?: number[];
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
            pause_reason?: string;
            /** @description Whether the schedule is paused. */
            paused: boolean;
            /**
             * Format: date-time
             * @description The time at which the schedule was paused.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_at?: string;
            /** @description The identity that paused the schedule. Omitted if no token was used. */
            paused_by?: string;
            /**
             * Format: date-time
             * @description The time at which the schedule resumes automatically. Omitted if the pause is indefinite.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_until?: string;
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
            /** @description The identity that is responsible for the schedule's jobs and runs. If omitted, the identity in updated_by is responsible. */
            run_as?: string;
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
            updated_at: string;
            /** @description The identity that last changed the definition. */
            updated_by?: string;
            /** @description Warnings about potentially surprising behavior of the schedule. Omitted in schedule lists. */
            warnings?: string[];
            /** @description The workflow that each tick starts, instead of creating a job. */
            workflow?: string;
        };
        ScheduleDefinition: {
            /** @description How to handle ticks that could not fire on time. You can pass just the policy name as a string. */
            catch_up?: components["schemas"]["CatchUpConfig"];
            /** @description A human-readable description. */
            description?: string;
            /**
             * Format: date-time
             * @description No ticks are planned at or after this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: string;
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
            jitter?: string;
            /**
             * @description How to handle a tick while earlier jobs of the schedule are unfinished. With 'allow' (the default), the tick submits another job. With 'skip', the tick is skipped. With 'queue_one', one tick waits for the earlier jobs to finish. With 'cancel_running', the earlier jobs are cancelled and then the tick fires. Except with 'allow', retries, manual runs and backfills wait and run one at a time.
             * @enum {string}
             */
            overlap?: "allow" | "skip" | "queue_one" | "cancel_running";
            /** @description The identity that is responsible for the schedule's jobs and runs. The default is the identity that last changed the definition. Only an administrator can name another identity. */
            run_as?: string;
            /**
             * Format: date-time
             * @description No ticks are planned before this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            start?: string;
            /** @description The job that each tick submits. It accepts the same fields as POST /v1/jobs, except run_at, expires_at, idempotency_key, debounce, collect, depends_on and batch. Required unless the workflow field is set. */
            template?: components["schemas"]["ScheduleTemplate"];
            /**
             * @description The IANA time zone in which the expressions are evaluated. Defaults to "UTC".
             * @example Europe/Berlin
             */
            timezone?: string;
            /** @description The workflow that each tick runs, instead of submitting a job. */
            workflow?: string;
        };
        ScheduleDefinitionPatch: {
            /** @description How to handle ticks that could not fire on time. You can pass just the policy name as a string. */
            catch_up?: components["schemas"]["CatchUpConfigPatch"] | null;
            /** @description A human-readable description. */
            description?: string | null;
            /** @description No ticks are planned at or after this time. */
            end?: string | null;
            /** @description Dates and weekly time windows in which the schedule does not fire. */
            exclude?: string[] | null;
            /** @description When the schedule fires: cron expressions with 5 or 6 fields, macros such as @daily, intervals such as @every 90s, or fixed times such as @at 2027-01-31T08:00:00Z. A time that matches several expressions fires once. */
            expressions?: string | string[];
            /** @description The input for the workflow runs. */
            input?: unknown;
            /** @description The upper bound of a pseudorandom delay added to each tick, at most 24h. A given tick always gets the same delay. */
            jitter?: string | null;
            /** @description How to handle a tick while earlier jobs of the schedule are unfinished. With 'allow' (the default), the tick submits another job. With 'skip', the tick is skipped. With 'queue_one', one tick waits for the earlier jobs to finish. With 'cancel_running', the earlier jobs are cancelled and then the tick fires. Except with 'allow', retries, manual runs and backfills wait and run one at a time. */
            overlap?: ("allow" | "skip" | "queue_one" | "cancel_running") | null;
            /** @description The identity that is responsible for the schedule's jobs and runs. The default is the identity that last changed the definition. Only an administrator can name another identity. */
            run_as?: string | null;
            /** @description No ticks are planned before this time. */
            start?: string | null;
            /** @description The job that each tick submits. It accepts the same fields as POST /v1/jobs, except run_at, expires_at, idempotency_key, debounce, collect, depends_on and batch. Required unless the workflow field is set. */
            template?: components["schemas"]["ScheduleTemplatePatch"] | null;
            /** @description The IANA time zone in which the expressions are evaluated. */
            timezone?: string | null;
            /** @description The workflow that each tick runs, instead of submitting a job. */
            workflow?: string | null;
        };
        ScheduleList: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            schedules: components["schemas"]["Schedule"][];
        };
        ScheduleOutcomes: {
            /**
             * Format: int64
             * @description The number of failures that were planned after the last success. Every state except completed and cancelled is a failure.
             */
            consecutive_failures: number;
            /** @description The run times of the last 30 successes, most recently finished first. It is cleared when the schedule's job type or workflow changes. */
            durations?: string[];
            /**
             * Format: date-time
             * @description When consecutive_failures last rose above zero. Absent while it is zero.
             * @example 2027-01-31T08:00:00.000Z
             */
            failing_since?: string;
            /**
             * Format: int64
             * @description The total number of failures, including those that were retried later.
             */
            failures: number;
            /** @description The first 256 bytes of the summary of the error of last_failure. */
            last_error?: string;
            /** @description The failure with the latest planned time. */
            last_failure?: components["schemas"]["ScheduleResult"];
            /**
             * Format: date-time
             * @description The planned time of the last tick in overrun_ticks.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_overrun?: string;
            /** @description The successful result with the latest planned time. */
            last_success?: components["schemas"]["ScheduleResult"];
            /**
             * Format: date-time
             * @description The planned time of the first tick in missed_ticks.
             * @example 2027-01-31T08:00:00.000Z
             */
            missed_since?: string;
            /**
             * Format: int64
             * @description The number of missed or unknown ticks since the schedule last created a job or run.
             */
            missed_ticks?: number;
            /**
             * Format: date-time
             * @description The schedule has had unfinished jobs or runs continuously since this time. Absent if it has none.
             * @example 2027-01-31T08:00:00.000Z
             */
            open_since?: string;
            /**
             * Format: date-time
             * @description The planned time of the first tick in overrun_ticks.
             * @example 2027-01-31T08:00:00.000Z
             */
            overrun_since?: string;
            /**
             * Format: int64
             * @description The number of ticks that were due while an earlier job or run was unfinished. It is reset when a job or run finishes in time.
             */
            overrun_ticks?: number;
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
        SchedulePreviewRequest: {
            /** @description How to handle ticks that could not fire on time. You can pass just the policy name as a string. */
            catch_up?: components["schemas"]["CatchUpConfig"];
            /** @description A human-readable description. */
            description?: string;
            /**
             * Format: date-time
             * @description No ticks are planned at or after this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: string;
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
            from?: string;
            /** @description The input for the workflow runs. */
            input?: unknown;
            /**
             * @description The upper bound of a pseudorandom delay added to each tick, at most 24h. A given tick always gets the same delay.
             * @example 1h30m
             */
            jitter?: string;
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
            run_as?: string;
            /**
             * Format: date-time
             * @description No ticks are planned before this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            start?: string;
            /** @description The job that each tick submits. It accepts the same fields as POST /v1/jobs, except run_at, expires_at, idempotency_key, debounce, collect, depends_on and batch. Required unless the workflow field is set. */
            template?: components["schemas"]["ScheduleTemplate"];
            /**
             * @description The IANA time zone in which the expressions are evaluated. Defaults to "UTC".
             * @example Europe/Berlin
             */
            timezone?: string;
            /** @description The workflow that each tick runs, instead of submitting a job. */
            workflow?: string;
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
            finished_at: string;
            /**
             * Format: int64
             * @description The ID of the job, which may have been deleted since.
             */
            job?: number;
            /** @description True if the schedule was run manually. */
            manual?: boolean;
            /**
             * Format: date-time
             * @description The planned time of the tick. For a manual run, this is the time of the request.
             * @example 2027-01-31T08:00:00.000Z
             */
            planned_at: string;
            /**
             * Format: int64
             * @description The ID of the run, which may have been deleted since.
             */
            run?: number;
            /**
             * @description The final state of the job or run, or rejected if the tick could not create one.
             * @enum {string}
             */
            state: "completed" | "failed" | "timed_out" | "expired" | "cancelled" | "rejected";
            /** @description True if the job has a warning. */
            warning?: boolean;
        };
        ScheduleTemplate: {
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlation_id?: string;
            /**
             * @description How long after its tick the job may run.
             * @example 1h30m
             */
            delay?: string;
            /**
             * @description The job expires if it has not started within this time after its tick.
             * @example 1h30m
             */
            expires_in?: string;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairness_key?: string;
            /**
             * @description An expression that computes the job's fairness key. It works like the key_from field in concurrency and rate limits.
             * @example "tenant:" + payload.tenant
             */
            fairness_key_from?: string;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow or a waiting parent creates it, and 1 for an exec job without a retry policy.
             */
            max_attempts?: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            on_failure?: string;
            /** @description Jobs with the same ordering key in a namespace run one at a time, in the order in which they were accepted. A job keeps its place until it finishes. Cannot be combined with depends_on, debounce, collect or a replacing unique. */
            ordering_key?: string;
            /**
             * @description An expression that computes the job's ordering key. It works like the key_from field in concurrency and rate limits.
             * @example "order:" + payload.order
             */
            ordering_key_from?: string;
            /** @description Any JSON value. It is the same for every tick. The handler also receives the schedule's name and the planned time. */
            payload?: unknown;
            /** @description The payload as base64-encoded bytes, instead of the payload field. */
            payload_bytes?: string;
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
            retention?: string;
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
            timeout?: string;
            /** @description The W3C trace context. */
            traceparent?: string;
            /**
             * @description The job type, which selects the handler.
             * @example email.send
             */
            type: string;
            /** @description Prevents duplicate jobs. A tick is skipped while a duplicate exists, even if the schedule did not submit it. */
            unique?: components["schemas"]["UniquePolicy"];
            /** @description The options that the job does not take from its task: unique, debounce, collect, ordering_key or delay. The defaults of the job's type still apply. */
            without?: string[];
        };
        ScheduleTemplatePatch: {
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][] | null;
            /** @description An identifier of your choice that links related jobs. */
            correlation_id?: string | null;
            /** @description How long after its tick the job may run. */
            delay?: string | null;
            /** @description The job expires if it has not started within this time after its tick. */
            expires_in?: string | null;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairness_key?: string | null;
            /** @description An expression that computes the job's fairness key. It works like the key_from field in concurrency and rate limits. */
            fairness_key_from?: string | null;
            /** @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m. */
            lease?: string | null;
            /** @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow or a waiting parent creates it, and 1 for an exec job without a retry policy. */
            max_attempts?: number | null;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            on_failure?: string | null;
            /** @description Jobs with the same ordering key in a namespace run one at a time, in the order in which they were accepted. A job keeps its place until it finishes. Cannot be combined with depends_on, debounce, collect or a replacing unique. */
            ordering_key?: string | null;
            /** @description An expression that computes the job's ordering key. It works like the key_from field in concurrency and rate limits. */
            ordering_key_from?: string | null;
            /** @description Any JSON value. It is the same for every tick. The handler also receives the schedule's name and the planned time. */
            payload?: unknown;
            /** @description The payload as base64-encoded bytes, instead of the payload field. */
            payload_bytes?: string | null;
            /** @description How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. */
            placement?: string | null;
            /** @description Jobs with a higher priority run first. Jobs with the same priority run in order of arrival. */
            priority?: number | null;
            /** @description The queue. A queue is created automatically when its first job is submitted. */
            queue?: string | null;
            /** @description Rate limits, which cap how often jobs with the same key start. */
            rate?: components["schemas"]["Rate"][] | null;
            /** @description A selector for the agents that may run the job. It uses the same syntax as the selector parameter of GET /v1/agents. */
            requires?: string | null;
            /** @description The units of named resources that each attempt takes on its agent, in addition to a slot. The job runs only on an agent that declares them. The job takes each resource that it does not name from its type or task. To do without one, ask for zero units. */
            resources?: {
                [key: string]: number | null;
            } | null;
            /** @description How long the job is kept after it finishes. */
            retention?: string | null;
            /** @description The errors to retry and the delay between attempts. */
            retry?: components["schemas"]["RetryPolicyPatch"] | null;
            /** @description The names of the secrets that the handler needs. Only the agent that executes the job receives their values. */
            secrets?: string[] | null;
            /** @description Tags for finding the job. */
            tags?: string[] | null;
            /** @description The time limit for each attempt. By default, there is no limit. */
            timeout?: string | null;
            /** @description The W3C trace context. */
            traceparent?: string | null;
            /**
             * @description The job type, which selects the handler.
             * @example email.send
             */
            type?: string;
            /** @description Prevents duplicate jobs. A tick is skipped while a duplicate exists, even if the schedule did not submit it. */
            unique?: components["schemas"]["UniquePolicyPatch"] | null;
            /** @description The options that the job does not take from its task: unique, debounce, collect, ordering_key or delay. The defaults of the job's type still apply. */
            without?: string[] | null;
        };
        ScheduleTimeline: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            /**
             * Format: date-time
             * @description The cluster's current time.
             * @example 2027-01-31T08:00:00.000Z
             */
            now: string;
            /** @description One row for each schedule, ordered by name. */
            schedules: components["schemas"]["TimelineRow"][];
            /**
             * Format: date-time
             * @description The start of the first slot.
             * @example 2027-01-31T08:00:00.000Z
             */
            since: string;
            /**
             * @description The length of a slot.
             * @example 1h30m
             */
            step: string;
            /**
             * Format: date-time
             * @description The end of the last slot.
             * @example 2027-01-31T08:00:00.000Z
             */
            until: string;
        };
        Secret: {
            /** @description The ID of the key that the value is encrypted with. */
            key_id: string;
            name: string;
            /** @description The name of the namespace. It is empty for the default namespace. */
            namespace?: string;
            /**
             * Format: int64
             * @description A number that increases with every new value. It is the first part of the ETag.
             */
            revision: number;
            /**
             * Format: date-time
             * @description When the value was set.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
            /** @description The identity that set the value. */
            updated_by?: string;
        };
        SecretList: {
            /** @description All of the namespace's secrets, sorted by name and without their values. */
            secrets: components["schemas"]["Secret"][];
        };
        SecretRequest: {
            /** @description The secret's value: 6 bytes to 16 KiB of text. No endpoint returns it. */
            value: string;
        };
        SecretRotation: {
            /** @description The ID of the first key in the node's key file. */
            key_id: string;
            /**
             * Format: int64
             * @description The number of secrets that this request encrypted with that key.
             */
            reencrypted: number;
            /** @description The secrets that still use another key, as NAMESPACE/NAME. The node lacks their key, or another node has just set them. */
            remaining: string[];
        };
        Server: {
            /** @description The address at which other nodes connect to this node. */
            address: string;
            /** @description The node's permanent ID. */
            id: string;
            /** @description Whether the node counts toward the quorum. A new node becomes a voter after it has caught up. */
            voter: boolean;
        };
        Setting: {
            default: string;
            description: string;
            name: string;
            /** @description True if the setting was set explicitly. Otherwise it follows the default, which may change in a later version. */
            overridden: boolean;
            /** @description The range of allowed values. */
            range: string;
            /**
             * @description The unit of the value.
             * @enum {string}
             */
            unit: "duration" | "size" | "count";
            /** @description The effective value: a duration such as 1d or 15s, a size such as 64MiB, a number, or off. */
            value: string;
        };
        Settings: {
            /**
             * Format: int64
             * @description The revision of the settings. It starts at 0 and increases with each change. The response's ETag header starts with this number.
             */
            revision: number;
            /** @description All settings, ordered by name. */
            settings: components["schemas"]["Setting"][];
            /**
             * Format: date-time
             * @description When a setting was last set or reset.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at?: string;
            /** @description The name of the token that made the last change. Absent if no token was used. */
            updated_by?: string;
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
        SnapshotProgress: {
            /**
             * Format: int64
             * @description The number of bytes copied or received so far.
             */
            bytes: number;
            /** @description Preparing (the leader is copying its database), receiving, or verifying (the node is checking and installing the snapshot). */
            phase: string;
            /**
             * Format: int64
             * @description The total size of the snapshot in bytes. It is an estimate while the snapshot is being prepared.
             */
            size: number;
        };
        SnapshotResult: {
            /**
             * Format: int64
             * @description The log index up to which all entries are synced to the database on disk.
             */
            index: number;
        };
        Spec: {
            /**
             * Format: int64
             * @description The ID of the batch that the job belongs to. The batch must be open when the job is submitted.
             */
            batch?: number;
            /** @description Merges submissions into one job whose payload is the list of their payloads. The other fields come from the first submission. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlation_id?: string;
            /** @description The identity that is responsible for the job: its submitter, or the identity that its schedule or workflow runs as. Omitted on a node without tokens. */
            created_by?: string;
            /** @description Delays the job until submissions with the same debounce key stop arriving. Each submission restarts the delay, which is set by debounce.wait. Only the last submission runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /** @description Makes the job wait for other jobs to finish. You can pass just a list of job IDs. */
            depends_on?: components["schemas"]["Dependencies"];
            /**
             * Format: date-time
             * @description The job expires if it has not started by this time.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairness_key?: string;
            /** @description Repeating a submission with the same key and body returns the original job, for as long as that job is retained. Reusing the key with a different body returns 422. You can also send the key in the Idempotency-Key header. */
            idempotency_key?: string;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once.
             */
            max_attempts: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            on_failure?: string;
            /** @description Makes the jobs with the same key run one at a time, in the order in which they were accepted. */
            ordering_key?: string;
            /** @description An expression that computes the ordering key. A job keeps only the result. */
            ordering_key_from?: string;
            /** @description The handler's input, exactly as submitted. */
            payload?: unknown;
            /** @description The handler's binary input, base64-encoded. */
            payload_bytes?: string;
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
            /** @description The units of named resources that each attempt takes on its agent, in addition to a slot. */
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
            run_at?: string;
            /** @description The names of the secrets that the handler needs. Only the agent that executes the job receives their values. */
            secrets?: string[];
            /** @description Tags for finding the job. */
            tags?: string[];
            /**
             * @description The time limit for each attempt. By default, there is no limit.
             * @example 1h30m
             */
            timeout?: string;
            /** @description The W3C trace context. If this field is omitted, the traceparent header is used. */
            traceparent?: string;
            /** @description The job type, which selects the handler. */
            type: string;
            /** @description Prevents duplicate jobs. Pass true to deduplicate against unfinished jobs with the same type and payload. */
            unique?: components["schemas"]["UniquePolicy"];
        };
        StartRunResult: {
            /** @description True if a run with this idempotency key already existed. */
            existing?: boolean;
            /**
             * Format: int64
             * @description The ID of the run.
             */
            id?: number;
            /** @description The error, if the run was not started. */
            problem?: components["schemas"]["Problem"];
        };
        StartRunsResult: {
            /** @description One result for each requested run, in request order. */
            runs: components["schemas"]["StartRunResult"][];
        };
        Stats: {
            /**
             * Format: int64
             * @description The number of jobs that completed in the last minute. The one-minute window can lag by up to ten seconds.
             */
            completed_last_minute: number;
            /** @description The number of jobs in each state. States with no jobs are omitted. */
            counts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out in the last minute. The one-minute window can lag by up to ten seconds.
             */
            failed_last_minute: number;
            /**
             * Format: date-time
             * @description When the oldest pending job became ready. Absent if no job is pending. It can also be absent in long lists, because a request looks up this timestamp for at most 200 entries.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldest_waiting_at?: string;
            /**
             * Format: int64
             * @description The number of job types that are not listed.
             */
            omitted_types?: number;
            /**
             * Format: int64
             * @description The number of queues.
             */
            queues: number;
            /** @description Statistics for up to 100 job types, starting with the type that has the most waiting and running jobs. */
            types: components["schemas"]["TypeStats"][];
            /**
             * Format: int64
             * @description The number of jobs that are included in the top-level counts field but not in the per-type statistics. Either these jobs were created before Orrery counted jobs by type, or their types are over the limit of 20,000 counted types.
             */
            uncounted?: number;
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
            output_attempt?: number;
            /**
             * Format: int64
             * @description The size of that attempt's kept output at the time.
             */
            output_size?: number;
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
            started_at: string;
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
            run: number;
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
             * @description The number of attempts that count toward the step's max_attempts.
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
            started_at: string;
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
            abandoned_waits?: components["schemas"]["StepWait"][];
            /** @description The invoke, map and race steps that have no final outcome yet. */
            child_steps?: components["schemas"]["ChildStep"][];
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
            id?: number;
            /** @description The kind of resource, or custom for a custom event. */
            kind: string;
            /** @description The resource's name, if it has one. For a run, this is the name of its workflow. For a custom event, it is the subject that the sender chose. */
            name?: string;
            /** @description The resource's namespace. Omitted for cluster-wide resources. */
            namespace?: string;
        };
        Submission: {
            /**
             * Format: int64
             * @description The ID of the batch that the job belongs to. The batch must be open when the job is submitted.
             */
            batch?: number;
            /** @description Merges submissions into one job whose payload is the list of their payloads. The other fields come from the first submission. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlation_id?: string;
            /** @description Delays the job until submissions with the same debounce key stop arriving. Each submission restarts the delay, which is set by debounce.wait. Only the last submission runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /**
             * @description How long from now until the job may run. Use it instead of run_at.
             * @example 1h30m
             */
            delay?: string;
            /** @description Makes the job wait for other jobs to finish. You can pass just a list of job IDs. */
            depends_on?: components["schemas"]["Dependencies"];
            /**
             * Format: date-time
             * @description The job expires if it has not started by this time. Use it instead of expires_in.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /**
             * @description The job expires if it has not started within this time.
             * @example 1h30m
             */
            expires_in?: string;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairness_key?: string;
            /**
             * @description An expression that computes the job's fairness key. It works like the key_from field in concurrency and rate limits.
             * @example "tenant:" + payload.tenant
             */
            fairness_key_from?: string;
            /** @description Repeating a submission with the same key and body returns the original job, for as long as that job is retained. Reusing the key with a different body returns 422. You can also send the key in the Idempotency-Key header. */
            idempotency_key?: string;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow or a waiting parent creates it, and 1 for an exec job without a retry policy.
             */
            max_attempts?: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            on_failure?: string;
            /** @description Jobs with the same ordering key in a namespace run one at a time, in the order in which they were accepted. A job keeps its place until it finishes. Cannot be combined with depends_on, debounce, collect or a replacing unique. */
            ordering_key?: string;
            /**
             * @description An expression that computes the job's ordering key. It works like the key_from field in concurrency and rate limits.
             * @example "order:" + payload.order
             */
            ordering_key_from?: string;
            /** @description Any JSON value, up to 1 MiB and 64 levels deep. The handler receives it unchanged. */
            payload?: unknown;
            /** @description The payload as base64-encoded bytes, instead of the payload field. */
            payload_bytes?: string;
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
            retention?: string;
            /** @description The errors to retry and the delay between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /**
             * Format: date-time
             * @description The earliest time at which the job may run.
             * @example 2027-01-31T08:00:00.000Z
             */
            run_at?: string;
            /** @description The names of the secrets that the handler needs. Only the agent that executes the job receives their values. */
            secrets?: string[];
            /** @description Tags for finding the job. */
            tags?: string[];
            /**
             * @description The time limit for each attempt. By default, there is no limit.
             * @example 1h30m
             */
            timeout?: string;
            /** @description The W3C trace context. If this field is omitted, the traceparent header is used. */
            traceparent?: string;
            /**
             * @description The job type, which selects the handler.
             * @example email.send
             */
            type: string;
            /** @description Prevents duplicate jobs. Pass true to deduplicate against unfinished jobs with the same type and payload. */
            unique?: components["schemas"]["UniquePolicy"];
            /** @description The options that the job does not take from its task: unique, debounce, collect, ordering_key or delay. The defaults of the job's type still apply. */
            without?: string[];
        };
        SubmissionDryRun: {
            /** @description The agent that would receive the job. */
            agent?: string;
            /**
             * @description How the submission would be merged into the existing job. Absent if it matches by idempotency key.
             * @enum {string}
             */
            deduplication?: "returned" | "replaced" | "debounced" | "collected";
            /** @description The options that the job would take from its job type or its task. */
            inherited_options?: components["schemas"]["EffectiveOption"][];
            /**
             * Format: int64
             * @description The ID of the existing job that the submission matches.
             */
            job?: number;
            /**
             * @description The predicted outcome. start: the job would start immediately. wait: it would have to wait. deduplicate: an existing job would be returned instead of a new one. fail: it would fail immediately because a dependency has failed. reject: the submission would be rejected.
             * @enum {string}
             */
            outcome: "start" | "wait" | "deduplicate" | "fail" | "reject";
            /** @description The error that POST /v1/jobs would return. */
            problem?: components["schemas"]["Problem"];
            /** @description Sentences that explain the predicted outcome. */
            reasons: components["schemas"]["Reason"][];
            /** @description True if the job could not make progress until an operator intervenes or a suitable agent connects. */
            stuck: boolean;
            /** @description The submission as it would be stored, with the job type's defaults and the task's options applied, and without the payload. */
            submission?: components["schemas"]["Spec"];
            /** @description Suggested actions, one sentence each. Empty if no action is needed. */
            suggestions: components["schemas"]["Advice"][];
        };
        SystemLimit: {
            /** @description A description of the limit. */
            description: string;
            /** @description The name of the limit. */
            name: string;
            /**
             * @description The unit of the value.
             * @enum {string}
             */
            unit: "duration" | "size" | "count";
            /**
             * Format: int64
             * @description The value of the limit. Sizes are in bytes and durations are in milliseconds. For a count, the description field states what is counted.
             */
            value: number;
        };
        SystemLimits: {
            /** @description All system limits, ordered by name. */
            limits: components["schemas"]["SystemLimit"][];
        };
        Template: {
            /**
             * Format: int64
             * @description The ID of the batch that the job belongs to. The batch must be open when the job is submitted.
             */
            batch?: number;
            /** @description Merges submissions into one job whose payload is the list of their payloads. The other fields come from the first submission. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description Concurrency limits, which cap how many jobs with the same key run at the same time. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description An identifier of your choice that links related jobs. */
            correlation_id?: string;
            /** @description The identity that is responsible for the job: its submitter, or the identity that its schedule or workflow runs as. Omitted on a node without tokens. */
            created_by?: string;
            /** @description Delays the job until submissions with the same debounce key stop arriving. Each submission restarts the delay, which is set by debounce.wait. Only the last submission runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /**
             * @description How long after its tick the job may run.
             * @example 1h30m
             */
            delay?: string;
            /** @description Makes the job wait for other jobs to finish. You can pass just a list of job IDs. */
            depends_on?: components["schemas"]["Dependencies"];
            /**
             * Format: date-time
             * @description The job expires if it has not started by this time. Use it instead of expires_in.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /**
             * @description The job expires if it has not started within this time after its tick.
             * @example 1h30m
             */
            expires_in?: string;
            /** @description The tenant that the job belongs to. A queue serves its tenants in proportion to their weights, regardless of how many jobs each has. */
            fairness_key?: string;
            /** @description An expression that computes the job's fairness key. It works like the key_from field in concurrency and rate limits. */
            fairness_key_from?: string;
            /** @description Repeating a submission with the same key and body returns the original job, for as long as that job is retained. Reusing the key with a different body returns 422. You can also send the key in the Idempotency-Key header. */
            idempotency_key?: string;
            /**
             * @description How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow or a waiting parent creates it, and 1 for an exec job without a retry policy.
             */
            max_attempts: number;
            /** @description Up to 64 key-value pairs for finding the job. The handler also receives them. */
            metadata?: {
                [key: string]: string;
            };
            /** @description The type of a job to create each time this job ends as failed, timed out or expired. That job gets this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by default. */
            on_failure?: string;
            /** @description Jobs with the same ordering key in a namespace run one at a time, in the order in which they were accepted. A job keeps its place until it finishes. Cannot be combined with depends_on, debounce, collect or a replacing unique. */
            ordering_key?: string;
            /** @description An expression that computes the job's ordering key. It works like the key_from field in concurrency and rate limits. */
            ordering_key_from?: string;
            /** @description Any JSON value. It is the same for every tick. The handler also receives the schedule's name and the planned time. */
            payload?: unknown;
            /** @description The payload as base64-encoded bytes, instead of the payload field. */
            payload_bytes?: string;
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
            run_at?: string;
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
            /** @description The options that the job does not take from its task: unique, debounce, collect, ordering_key or delay. The defaults of the job's type still apply. */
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
            waiting_is_lower_bound?: boolean;
            /**
             * Format: int64
             * @description The tenant's share of dispatches, relative to the default weight of 1.
             */
            weight: number;
        };
        TenantUsage: {
            /** @description The name of the queue. */
            queue: string;
            /**
             * Format: int64
             * @description The number of the tenant's jobs that are dispatched or running.
             */
            running: number;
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
            count_is_lower_bound?: boolean;
            /**
             * Format: int64
             * @description The ID of the job that was created. For a backfill, this is the first job.
             */
            job?: number;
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
            planned_at: string;
            /** @description A human-readable explanation of the outcome. */
            reason?: string;
            /**
             * Format: int64
             * @description The ID of the run that was started, if the schedule starts a workflow.
             */
            run?: number;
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
        TickList: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            ticks: components["schemas"]["Tick"][];
        };
        TimelinePeriod: {
            /** @description True if the work ended with an error. */
            failed?: boolean;
            /**
             * Format: date-time
             * @description The end of the period. Omitted if it has not finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /**
             * Format: date-time
             * @description The start of the period.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at: string;
        };
        TimelineRow: {
            /**
             * Format: date-time
             * @description Before this time, the slots may lack ticks or results, usually because the tick history has been truncated. Omitted if the row is complete.
             * @example 2027-01-31T08:00:00.000Z
             */
            incomplete_before?: string;
            /** @description The schedule's name. */
            name: string;
            /**
             * Format: date-time
             * @description The planned time of the next tick, which may be after the end of the timeline.
             * @example 2027-01-31T08:00:00.000Z
             */
            next_at?: string;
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
            job?: number;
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
            run?: number;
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
        TimelineSpan: {
            /** @description The agent of the job's latest attempt, or the target of a rollout. */
            agent?: string;
            /**
             * Format: int64
             * @description The number of attempts.
             */
            attempts?: number;
            /**
             * Format: int64
             * @description The number of the step's items, or of its jobs or child runs if it was repeated or retried. Set the step parameter to list them.
             */
            executions?: number;
            /**
             * Format: date-time
             * @description The end of the span. Omitted if it has not finished.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /** @description True if the step only encloses other spans, or if its job or child run is unavailable. Such a span has no periods. */
            group?: boolean;
            /** @description True if the job has durable steps, which GET /v1/jobs/{id}/tree returns. */
            has_steps?: boolean;
            /**
             * Format: int64
             * @description The ID of the job. Omitted if the job was deleted.
             */
            job?: number;
            /**
             * Format: int64
             * @description The number of the item or execution, starting at 1. Omitted if the span is a whole step.
             */
            number?: number;
            /** @description The last 20 periods during which work was running, such as the attempts of a job. */
            periods?: components["schemas"]["TimelinePeriod"][];
            /**
             * Format: int64
             * @description The ID of the child run, which has its own timeline. Omitted if the run was deleted or you may not view it.
             */
            run?: number;
            /**
             * Format: int64
             * @description The time during which work was running, in milliseconds. The rest of the span was spent waiting. For a child run, the whole duration of its own loops and child runs counts as work.
             */
            run_time_ms: number;
            /**
             * Format: date-time
             * @description The start of the span, including any wait. Omitted if it is unknown.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at?: string;
            /** @description The state of the step, item, job or child run. */
            state: string;
            /** @description The step's ID. */
            step: string;
        };
        Token: {
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            created_by?: string;
            description?: string;
            /**
             * Format: date-time
             * @description When the token stops working. Omitted if it does not expire.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /** @description The token's ID, which is not secret. */
            id: string;
            /** @description The identity that the token authenticates. */
            identity: string;
            /** @description The token's purpose, such as api. */
            kind: string;
            /**
             * Format: date-time
             * @description When the token was last used on any node, to within about an hour. An open stream or agent connection counts as use. Omitted if no use has been recorded.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_used_at?: string;
        };
        TokenList: {
            /** @description The cursor for the next page. Omitted on the last page. */
            next_cursor?: string;
            /** @description The unexpired tokens, sorted by ID. */
            tokens: components["schemas"]["Token"][];
        };
        TokenRequest: {
            /** @description What the token is used for. */
            description?: string;
            /**
             * @description How long the token is valid. By default, it does not expire.
             * @example 1h30m
             */
            expires_in?: string;
            /** @description The name of the identity that the token authenticates. */
            identity: string;
        };
        TransferRequest: {
            /**
             * @description The ID of the node that should become the leader. The default is the most up-to-date follower.
             * @example n-k3xq7w2abc
             */
            to?: string;
        };
        TransferResult: {
            /** @description The ID of the new leader. */
            leader: string;
        };
        TreeNode: {
            /** @description True if only the parent's record of the job or run remains. */
            deleted?: boolean;
            /** @description A short text for people: an error, the reason for a wait, or the start of a result. */
            detail?: string;
            /** @description The name of the step that caused a job's error, if any. */
            failed_step?: string;
            /**
             * Format: date-time
             * @description When the job, run or step finished. Omitted if it has not.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /**
             * Format: int64
             * @description The ID of the job or run. Omitted for a step.
             */
            id?: number;
            /** @description Job, run, or the kind of a step: step, sleep, wait, invoke, map, race or detach. */
            kind: string;
            /** @description The job's type, the run's workflow or the step's name. */
            name: string;
            /** @description The steps of a job in the order in which they started, or the children of a step, failures first. */
            nodes?: components["schemas"]["TreeNode"][];
            /**
             * Format: int64
             * @description A finished step's position in GET /v1/jobs/{id}/steps, starting at 1.
             */
            number?: number;
            /**
             * Format: int64
             * @description The number of steps or children that are not in `nodes`.
             */
            omitted?: number;
            /** @description The last 20 attempts of a job, or the call of a step's function. */
            periods?: components["schemas"]["TimelinePeriod"][];
            /**
             * Format: int64
             * @description The duration of a job's stored attempts or of a step's function, in milliseconds.
             */
            run_time_ms: number;
            /**
             * Format: date-time
             * @description When the job or run was created, or when the step began.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at: string;
            /** @description The state of the job or run, or suspended. A step is waiting, completed, failed or cancelled. */
            state: string;
        };
        Twin: {
            /** @description The agent's ID. */
            agent: string;
            /** @description The state that the agent should reach. */
            desired: components["schemas"]["TwinState"];
            /** @description The desired fields that the agent is not known to have, as a JSON merge patch. Absent if and only if the twin has converged. */
            difference?: unknown;
            /** @description Why the agent could not apply its desired state (the version in the observed_version field). Omitted if there was no error. */
            error?: string;
            /** @description The agent's namespace. Omitted for the default namespace. */
            namespace?: string;
            /**
             * Format: int64
             * @description The latest version of the desired state that the agent has applied or failed to apply since it last connected.
             */
            observed_version?: number;
            /** @description The state that the agent last reported. */
            reported: components["schemas"]["TwinState"];
            /** @description True after the agent connects, and after a restore or recovery, until the agent has confirmed its reported state. Until then, the difference contains every desired field. */
            unconfirmed?: boolean;
        };
        TwinList: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            twins: components["schemas"]["TwinSummary"][];
        };
        TwinState: {
            /** @description The state, as a JSON object. */
            state?: unknown;
            /**
             * Format: date-time
             * @description The time of the last change.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at?: string;
            /** @description The identity that made the last change. Omitted if the agent made the change itself. */
            updated_by?: string;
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
            desired_version?: number;
            /** @description True if the twin has not converged: the agent has not applied and confirmed the current desired state, or its reported state differs. */
            differs: boolean;
            /** @description The reason why the agent could not apply the desired state. */
            error?: string;
            /**
             * Format: int64
             * @description The latest version of the desired state that the agent has applied or failed to apply since it last connected.
             */
            observed_version?: number;
            /**
             * Format: int64
             * @description The version of the reported state. Absent if the agent has not reported a state.
             */
            reported_version?: number;
            /**
             * Format: date-time
             * @description When the desired or reported state last changed.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
        };
        TypeDefaults: {
            concurrency?: components["schemas"]["Concurrency"][];
            fairness_key?: string;
            fairness_key_from?: string;
            /**
             * @description A duration such as 250ms, 30s, 1h30m or 7d.
             * @example 1h30m
             */
            lease?: string;
            /** Format: int64 */
            max_attempts?: number;
            on_failure?: string;
            ordering_key?: string;
            ordering_key_from?: string;
            placement?: string;
            /** Format: int64 */
            priority?: number;
            queue?: string;
            rate?: components["schemas"]["Rate"][];
            requires?: string;
            resources?: {
                [key: string]: number;
            };
            retry?: components["schemas"]["RetryPolicy"];
            tags?: string[];
            /**
             * @description A duration such as 250ms, 30s, 1h30m or 7d.
             * @example 1h30m
             */
            timeout?: string;
        };
        TypeStats: {
            /**
             * Format: int64
             * @description The number of jobs that completed in the last minute. The one-minute window can lag by up to ten seconds.
             */
            completed_last_minute: number;
            /** @description The number of jobs in each state. States with no jobs are omitted. */
            counts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The number of attempts that failed or timed out in the last minute. The one-minute window can lag by up to ten seconds.
             */
            failed_last_minute: number;
            /**
             * Format: date-time
             * @description When the oldest pending job became ready. Absent if no job is pending. It can also be absent in long lists, because a request looks up this timestamp for at most 200 entries.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldest_waiting_at?: string;
            type: string;
        };
        UniquePolicy: {
            /** @description The fields to compare. Two jobs are duplicates if they have the same type and all of these fields match. You can list payload (the default), queue, tags, metadata, correlation_id, or JSON pointers into the payload such as /customer/id. To compare jobs by type alone, specify 'type'. */
            by?: string[];
            /**
             * @description How to handle a duplicate submission. With 'return' (the default), the existing job is returned. With 'reject', the response is 409 with the code not_unique and the existing job's ID. With 'replace', the existing job is updated if it is still waiting. If that job has already been dispatched, 'replace' creates a new job that runs afterward.
             * @enum {string}
             */
            on_conflict?: "return" | "reject" | "replace";
            /**
             * @description How long the job blocks duplicates, counted from its submission and regardless of its state. The job is retained for at least this long. Use this field instead of the states field.
             * @example 1h30m
             */
            period?: string;
            /** @description The states in which the job blocks duplicates. The default is all unfinished states. A finished job blocks duplicates only if its state is listed. */
            states?: ("scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired")[];
        };
        UniquePolicyPatch: {
            /** @description The fields to compare. Two jobs are duplicates if they have the same type and all of these fields match. You can list payload (the default), queue, tags, metadata, correlation_id, or JSON pointers into the payload such as /customer/id. To compare jobs by type alone, specify 'type'. */
            by?: string[] | null;
            /** @description How to handle a duplicate submission. With 'return' (the default), the existing job is returned. With 'reject', the response is 409 with the code not_unique and the existing job's ID. With 'replace', the existing job is updated if it is still waiting. If that job has already been dispatched, 'replace' creates a new job that runs afterward. */
            on_conflict?: ("return" | "reject" | "replace") | null;
            /** @description How long the job blocks duplicates, counted from its submission and regardless of its state. The job is retained for at least this long. Use this field instead of the states field. */
            period?: string | null;
            /** @description The states in which the job blocks duplicates. The default is all unfinished states. A finished job blocks duplicates only if its state is listed. */
            states?: ("scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired")[] | null;
        };
        Upgrade: {
            /**
             * Format: int64
             * @description The cluster version after the upgrade.
             */
            cluster_version: number;
            /** @description The IDs of the members that run another build or are down. */
            pending?: string[];
            /** @description A human-readable description of the progress. */
            summary: string;
            /** @description The newest Orrery version that any member runs. */
            version: string;
        };
        Verification: {
            /** @description Rows that are intact but fail a validation check. These rows do not affect backups, restores or the `equal` field. Omitted if there are no such rows. */
            anomalies?: components["schemas"]["AnomalyReport"];
            /** @description Whether all nodes that responded have identical data. */
            equal: boolean;
            /** @description The hash of each node's data, by node ID. */
            hashes: {
                [key: string]: string;
            };
            /** @description Contradictions within a node's data, by node ID. A node listed here has no hash, and the equal field is false. */
            inconsistencies?: {
                [key: string]: string;
            };
            /**
             * Format: int64
             * @description The log index at which the nodes were compared.
             */
            index: number;
            /** @description The nodes that did not respond. */
            missing?: string[];
            /** @description The nodes whose data differs from the data on a majority of the voters. Each of these nodes quarantines its database and downloads a new copy from the leader. */
            resyncing?: string[];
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
        VoteRequest: {
            /** @description The values for the step's approval form. */
            form?: unknown;
            /** @description The reason for the approval or rejection. */
            reason?: string;
            /** @description The ID of the request that you reviewed, from the run's waiting field. Required if the step may have asked before: after a retry, in a loop or between the batches of a rollout. */
            request?: string;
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
            run: number;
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
            expires_at: string;
            /** @description The ID with which you revoke the token. It is not secret. */
            id: string;
            /** @description The token itself. The cluster stores only its hash, so you cannot read it again. */
            token: string;
        };
        WatchTokenRequest: {
            /**
             * Format: int64
             * @description The job to watch, which may have finished.
             */
            job?: number;
            /** @description Whether the token also reveals a job's output, including what the job sent before the token was created. A run has no streamed output. */
            output?: boolean;
            /** @description Whether the token also reveals the result. */
            result?: boolean;
            /**
             * Format: int64
             * @description The workflow run to watch, which may have finished.
             */
            run?: number;
            /**
             * @description How long the token works. The default is one hour, and the maximum is 24 hours. The token expires no later than the token or session that creates it.
             * @example 1h30m
             */
            ttl?: string;
        };
        WebhookResult: {
            /** @description True if the delivery was a duplicate and the run had already been started. */
            existing?: boolean;
            /**
             * Format: int64
             * @description The ID of the run. Absent if the delivery was skipped.
             */
            run?: number;
            /**
             * @description The reason that no run was started: filtered if the trigger's condition is false, or ping for GitHub's test delivery.
             * @enum {string}
             */
            skipped?: "filtered" | "ping";
        };
        WhoAmI: {
            /** @description The client's identity. For a token from the token file, it is file: followed by the token's name. It is empty on a node without tokens. */
            identity: string;
            /** @description The identity's roles, including those of its groups. */
            roles: components["schemas"]["RoleBinding"][];
            /** @description The token that the client used. Omitted for a token from the token file. */
            token?: components["schemas"]["Token"];
        };
        Workflow: {
            /**
             * Format: date-time
             * @description The time at which the first version was saved.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description A human-readable description. */
            description?: string;
            /** @description Whether the workflow has triggers that start runs automatically. */
            has_triggers?: boolean;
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
            run_as?: string;
            /** @description The number of runs in each state. States with no runs are omitted. */
            runs: {
                [key: string]: number;
            };
            /** @description The definition's original source. Omitted in workflow lists. */
            source?: string;
            /** @description The step graph. Omitted in workflow lists. */
            steps?: components["schemas"]["WorkflowStep"][];
            /** @description The most recent error that prevented a trigger from starting a run. */
            trigger_error?: string;
            /**
             * Format: date-time
             * @description When that error occurred.
             * @example 2027-01-31T08:00:00.000Z
             */
            trigger_error_at?: string;
            /**
             * Format: date-time
             * @description The time at which the latest version was saved.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
            /** @description The identity that saved the latest version. Omitted if no token was used. */
            updated_by?: string;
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
        WorkflowList: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            workflows: components["schemas"]["Workflow"][];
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
        /** @description A workflow definition in YAML or JSON. See /docs/reference/workflow-syntax for the syntax and GET /v1/schemas/workflow.json for a JSON Schema. Send either the definition itself, or an object that has it in the source field. */
        WorkflowRequest: {
            /** @description The identity whose permissions the version uses. Defaults to the definition's run_as, or else to you. */
            run_as?: string;
            /** @description The definition in YAML or JSON. */
            source?: string;
        } & {
            [key: string]: unknown;
        };
        WorkflowStep: {
            /** @description The approval that the step requires. */
            approval?: components["schemas"]["Approval"];
            /** @description The branch of the parent step that contains this step. */
            branch?: string;
            /** @description Whether the step is in a `finally` list, either directly or nested inside another step. The list can belong to the workflow or to a step. You cannot retry a run from a step in a `finally` list. */
            finally?: boolean;
            /** @description Whether the step has a compensation that rolls it back. */
            has_compensation?: boolean;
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
            created_at: string;
            /** @description The identity that saved the version. Omitted if no token was used. */
            created_by?: string;
            /** @description The workflow's name. */
            name: string;
            /** @description The workflow's namespace. Omitted for the default namespace. */
            namespace?: string;
            /** @description The identity whose permissions the version's steps and triggers use. If it is omitted, they have every permission. */
            run_as?: string;
            /**
             * Format: int64
             * @description The version number. Versions start at 1. After a restore or recovery, some version numbers are skipped.
             */
            version: number;
        };
        WorkflowVersions: {
            /** @description Pass this value as the cursor parameter to get the next page. Absent on the last page. */
            next_cursor?: string;
            /** @description The versions, newest first. */
            versions: components["schemas"]["WorkflowVersion"][];
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}

/** The API type with the given schema name. */
export type Api<Name extends keyof components["schemas"]> = components["schemas"][Name];

/** For each route, the names of its query parameters, its JSON body and its successful JSON response. */
export interface Routes {
    "GET /docs": {
        query: never;
        body: never;
        response: unknown;
    };
    "GET /healthz": {
        query: never;
        body: never;
        response: Api<"Health">;
    };
    "GET /metrics": {
        query: never;
        body: never;
        response: unknown;
    };
    "GET /openapi.json": {
        query: never;
        body: never;
        response: unknown;
    };
    "GET /readyz": {
        query: never;
        body: never;
        response: Api<"Health">;
    };
    "GET /v1/agent-groups": {
        query: "selector" | "by" | "gauge" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"AgentGroups">;
    };
    "GET /v1/agents": {
        query: "selector" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"AgentList">;
    };
    "PATCH /v1/agents": {
        query: "selector" | "dry_run" | "namespace";
        body: unknown;
        response: Api<"AgentActionResult">;
    };
    "GET /v1/agents/connect": {
        query: "namespace";
        body: never;
        response: never;
    };
    "POST /v1/agents/cordon": {
        query: "selector" | "dry_run" | "namespace";
        body: Api<"CordonRequest">;
        response: Api<"AgentActionResult">;
    };
    "POST /v1/agents/drain": {
        query: "selector" | "dry_run" | "namespace";
        body: Api<"AgentStopRequest">;
        response: Api<"AgentActionResult">;
    };
    "POST /v1/agents/restart": {
        query: "selector" | "dry_run" | "namespace";
        body: Api<"AgentStopRequest">;
        response: Api<"AgentActionResult">;
    };
    "POST /v1/agents/shutdown": {
        query: "selector" | "dry_run" | "namespace";
        body: Api<"AgentStopRequest">;
        response: Api<"AgentActionResult">;
    };
    "POST /v1/agents/uncordon": {
        query: "selector" | "dry_run" | "namespace";
        body: never;
        response: Api<"AgentActionResult">;
    };
    "DELETE /v1/agents/{id}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/agents/{id}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Agent">;
    };
    "PATCH /v1/agents/{id}": {
        query: "namespace";
        body: unknown;
        response: Api<"Agent">;
    };
    "POST /v1/agents/{id}/call/{type}": {
        query: "timeout" | "idle_timeout" | "input" | "mode" | "offline" | "sentinel" | "namespace";
        body: unknown;
        response: unknown;
    };
    "POST /v1/agents/{id}/cordon": {
        query: "namespace";
        body: Api<"CordonRequest">;
        response: Api<"Agent">;
    };
    "POST /v1/agents/{id}/drain": {
        query: "namespace";
        body: Api<"AgentStopRequest">;
        response: Api<"Agent">;
    };
    "GET /v1/agents/{id}/history": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"AgentHistory">;
    };
    "GET /v1/agents/{id}/messages": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: unknown;
    };
    "POST /v1/agents/{id}/messages": {
        query: "topic" | "namespace";
        body: unknown;
        response: null;
    };
    "POST /v1/agents/{id}/restart": {
        query: "namespace";
        body: Api<"AgentStopRequest">;
        response: Api<"Agent">;
    };
    "POST /v1/agents/{id}/shutdown": {
        query: "namespace";
        body: Api<"AgentStopRequest">;
        response: Api<"Agent">;
    };
    "DELETE /v1/agents/{id}/twin": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/agents/{id}/twin": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Twin">;
    };
    "PATCH /v1/agents/{id}/twin/desired": {
        query: "namespace";
        body: unknown;
        response: Api<"Twin">;
    };
    "PUT /v1/agents/{id}/twin/desired": {
        query: "namespace";
        body: unknown;
        response: Api<"Twin">;
    };
    "PATCH /v1/agents/{id}/twin/reported": {
        query: "namespace";
        body: unknown;
        response: Api<"Twin">;
    };
    "PUT /v1/agents/{id}/twin/reported": {
        query: "namespace";
        body: unknown;
        response: Api<"Twin">;
    };
    "POST /v1/agents/{id}/uncordon": {
        query: "namespace";
        body: never;
        response: Api<"Agent">;
    };
    "GET /v1/alerts": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"AlertList">;
    };
    "DELETE /v1/alerts/{name}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/alerts/{name}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Alert">;
    };
    "PUT /v1/alerts/{name}": {
        query: "namespace";
        body: Api<"AlertSpec">;
        response: Api<"Alert">;
    };
    "GET /v1/alerts/{name}/deliveries": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"AlertDeliveryList">;
    };
    "POST /v1/alerts/{name}/mute": {
        query: "namespace";
        body: Api<"AlertMute">;
        response: Api<"Alert">;
    };
    "POST /v1/alerts/{name}/unmute": {
        query: "namespace";
        body: never;
        response: Api<"Alert">;
    };
    "POST /v1/apply": {
        query: "namespace";
        body: Api<"ApplyRequest">;
        response: Api<"ApplyResult">;
    };
    "GET /v1/artifacts": {
        query: "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"ArtifactList">;
    };
    "DELETE /v1/artifacts/{digest}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/artifacts/{digest}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Artifact">;
    };
    "PUT /v1/artifacts/{digest}": {
        query: "name" | "retention" | "namespace";
        body: unknown;
        response: Api<"Artifact">;
    };
    "GET /v1/artifacts/{digest}/content": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: unknown;
    };
    "GET /v1/audit": {
        query: "namespace" | "identity" | "action" | "result" | "category" | "target" | "since" | "until" | "limit" | "cursor" | "consistency" | "min_index";
        body: never;
        response: Api<"AuditList">;
    };
    "GET /v1/auth/can-i": {
        query: "permission" | "namespace" | "queue" | "type" | "workflow" | "consistency" | "min_index";
        body: never;
        response: Api<"PermissionCheck">;
    };
    "GET /v1/auth/whoami": {
        query: "consistency" | "min_index";
        body: never;
        response: Api<"WhoAmI">;
    };
    "GET /v1/batches": {
        query: "state" | "parent" | "tag" | "text" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"BatchList">;
    };
    "POST /v1/batches": {
        query: "from_job" | "fence" | "namespace";
        body: Api<"BatchDefinition">;
        response: Api<"CreatedBatch">;
    };
    "DELETE /v1/batches/{id}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/batches/{id}": {
        query: "wait" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Batch">;
    };
    "POST /v1/batches/{id}/cancel": {
        query: "namespace";
        body: Api<"ReasonRequest">;
        response: Api<"Batch">;
    };
    "POST /v1/batches/{id}/close": {
        query: "namespace";
        body: never;
        response: Api<"Batch">;
    };
    "GET /v1/batches/{id}/explain": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"BatchExplanation">;
    };
    "POST /v1/batches/{id}/jobs": {
        query: "atomic" | "from_job" | "fence" | "namespace";
        body: Array<Api<"Submission">>;
        response: Api<"BatchResult">;
    };
    "GET /v1/ca": {
        query: never;
        body: never;
        response: Api<"CertificateAuthorities">;
    };
    "POST /v1/call/{type}": {
        query: "selector" | "target" | "placement" | "max_replies" | "timeout" | "idle_timeout" | "input" | "mode" | "offline" | "sentinel" | "namespace";
        body: unknown;
        response: Api<"CallResult">;
    };
    "GET /v1/changes": {
        query: "namespace" | "interval" | "consistency" | "min_index";
        body: never;
        response: Api<"ChangeSummary">;
    };
    "GET /v1/channels": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"ChannelList">;
    };
    "DELETE /v1/channels/{name}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/channels/{name}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Channel">;
    };
    "PUT /v1/channels/{name}": {
        query: "namespace";
        body: Api<"ChannelSpec">;
        response: Api<"Channel">;
    };
    "POST /v1/channels/{name}/test": {
        query: "namespace";
        body: never;
        response: Api<"ChannelTest">;
    };
    "GET /v1/cluster": {
        query: never;
        body: never;
        response: Api<"ClusterInfo">;
    };
    "POST /v1/cluster/backup": {
        query: never;
        body: never;
        response: unknown;
    };
    "POST /v1/cluster/drain": {
        query: never;
        body: Api<"DrainRequest">;
        response: Api<"ClusterInfo">;
    };
    "POST /v1/cluster/join": {
        query: never;
        body: Api<"JoinRequest">;
        response: Api<"ClusterInfo">;
    };
    "POST /v1/cluster/remove": {
        query: never;
        body: Api<"RemoveRequest">;
        response: Api<"ClusterInfo">;
    };
    "POST /v1/cluster/restore": {
        query: "confirm" | "paused" | "allow_diverged" | "allow_id_reuse";
        body: unknown;
        response: Api<"ClusterInfo">;
    };
    "POST /v1/cluster/resume": {
        query: "dry_run" | "catch_up" | "force";
        body: never;
        response: Api<"ClusterInfo">;
    };
    "POST /v1/cluster/rotate-secrets": {
        query: never;
        body: never;
        response: Api<"SecretRotation">;
    };
    "POST /v1/cluster/snapshot": {
        query: never;
        body: never;
        response: Api<"SnapshotResult">;
    };
    "POST /v1/cluster/transfer": {
        query: never;
        body: Api<"TransferRequest">;
        response: Api<"TransferResult">;
    };
    "POST /v1/cluster/verify": {
        query: never;
        body: never;
        response: Api<"Verification">;
    };
    "GET /v1/dead-letters": {
        query: "state" | "retrying" | "owned" | "queue" | "type" | "tag" | "agent" | "schedule" | "batch" | "error" | "error_kind" | "error_group" | "meta" | "correlation_id" | "ordering_key" | "pinned_version" | "text" | "created_after" | "created_before" | "finished_after" | "finished_before" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"DeadLetters">;
    };
    "POST /v1/dead-letters/purge": {
        query: "dry_run" | "namespace";
        body: Api<"PurgeRequest">;
        response: Api<"DeadLetterResult">;
    };
    "POST /v1/dead-letters/retry": {
        query: "dry_run" | "namespace";
        body: Api<"DeadLetterRetryRequest">;
        response: Api<"DeadLetterResult">;
    };
    "GET /v1/enrollments": {
        query: "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"EnrollmentList">;
    };
    "POST /v1/enrollments": {
        query: never;
        body: Api<"EnrollRequest">;
        response: Api<"Enrollment">;
    };
    "DELETE /v1/enrollments/{id}": {
        query: "key_id" | "namespace";
        body: never;
        response: null;
    };
    "POST /v1/enrollments/{id}/approve": {
        query: "key_id" | "namespace";
        body: never;
        response: null;
    };
    "POST /v1/enrollments/{id}/revoke": {
        query: "key_id" | "namespace";
        body: never;
        response: null;
    };
    "GET /v1/events": {
        query: "after" | "types" | "kind" | "namespace" | "subject" | "queue" | "job" | "job_type" | "schedule" | "limit" | "cursor" | "follow" | "consistency" | "min_index";
        body: never;
        response: Api<"EventList">;
    };
    "POST /v1/events": {
        query: "namespace";
        body: Api<"EventRequest">;
        response: Api<"EmittedEvent">;
    };
    "POST /v1/explain": {
        query: "consistency" | "min_index" | "namespace";
        body: Api<"Submission">;
        response: Api<"SubmissionDryRun">;
    };
    "GET /v1/export": {
        query: "all" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"ResourceExport">;
    };
    "GET /v1/health": {
        query: "namespace";
        body: never;
        response: Api<"HealthReport">;
    };
    "GET /v1/history": {
        query: "since" | "until" | "step" | "type" | "queue" | "schedule" | "group_by" | "max_series" | "compare" | "points" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"History">;
    };
    "POST /v1/hooks/{name}": {
        query: "namespace";
        body: unknown;
        response: Api<"WebhookResult">;
    };
    "GET /v1/identities": {
        query: "limit" | "cursor" | "consistency" | "min_index";
        body: never;
        response: Api<"IdentityList">;
    };
    "DELETE /v1/identities/{name}": {
        query: never;
        body: never;
        response: null;
    };
    "GET /v1/identities/{name}": {
        query: "consistency" | "min_index";
        body: never;
        response: Api<"Identity">;
    };
    "PUT /v1/identities/{name}": {
        query: never;
        body: Api<"IdentityRequest">;
        response: Api<"Identity">;
    };
    "GET /v1/jobs": {
        query: "brief" | "state" | "retrying" | "owned" | "queue" | "type" | "tag" | "agent" | "schedule" | "batch" | "error" | "error_kind" | "error_group" | "meta" | "correlation_id" | "ordering_key" | "pinned_version" | "text" | "created_after" | "created_before" | "finished_after" | "finished_before" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"JobList">;
    };
    "POST /v1/jobs": {
        query: "wait" | "namespace";
        body: Api<"Submission">;
        response: Api<"Job">;
    };
    "POST /v1/jobs/batch": {
        query: "atomic" | "namespace";
        body: Array<Api<"Submission">>;
        response: Api<"BatchResult">;
    };
    "DELETE /v1/jobs/{id}": {
        query: "force" | "namespace";
        body: never;
        response: null;
    };
    "GET /v1/jobs/{id}": {
        query: "wait" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Job">;
    };
    "PATCH /v1/jobs/{id}": {
        query: "namespace";
        body: Api<"JobPatch">;
        response: Api<"Job">;
    };
    "POST /v1/jobs/{id}/cancel": {
        query: "namespace";
        body: Api<"JobCancelRequest">;
        response: Api<"Job">;
    };
    "GET /v1/jobs/{id}/checkpoint": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: unknown;
    };
    "GET /v1/jobs/{id}/children": {
        query: "step" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"JobChildren">;
    };
    "GET /v1/jobs/{id}/events": {
        query: "follow" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"JobEvents">;
    };
    "GET /v1/jobs/{id}/explain": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Explanation">;
    };
    "GET /v1/jobs/{id}/logs": {
        query: "attempt" | "tail" | "after" | "before" | "limit" | "cursor" | "follow" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"JobLog">;
    };
    "POST /v1/jobs/{id}/pause": {
        query: "namespace";
        body: Api<"PauseRequest">;
        response: Api<"Job">;
    };
    "GET /v1/jobs/{id}/payload": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: unknown;
    };
    "POST /v1/jobs/{id}/promote": {
        query: "namespace";
        body: never;
        response: Api<"Job">;
    };
    "POST /v1/jobs/{id}/release": {
        query: "namespace";
        body: never;
        response: Api<"Job">;
    };
    "GET /v1/jobs/{id}/result": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: unknown;
    };
    "POST /v1/jobs/{id}/resume": {
        query: "namespace";
        body: never;
        response: Api<"Job">;
    };
    "POST /v1/jobs/{id}/retry": {
        query: "namespace";
        body: Api<"JobRetryRequest">;
        response: Api<"Job">;
    };
    "GET /v1/jobs/{id}/retry-plan": {
        query: "from" | "only" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"RetryPlan">;
    };
    "POST /v1/jobs/{id}/rollback": {
        query: "namespace";
        body: never;
        response: Api<"Job">;
    };
    "POST /v1/jobs/{id}/signals/{name}": {
        query: "namespace";
        body: unknown;
        response: Api<"Job">;
    };
    "GET /v1/jobs/{id}/steps": {
        query: "number" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"JobSteps">;
    };
    "GET /v1/jobs/{id}/stream": {
        query: "attempt" | "drop_if_slow" | "consistency" | "min_index" | "namespace";
        body: never;
        response: unknown;
    };
    "GET /v1/jobs/{id}/tree": {
        query: "steps" | "children" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"TreeNode">;
    };
    "GET /v1/join-tokens": {
        query: "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"JoinTokenList">;
    };
    "POST /v1/join-tokens": {
        query: "namespace";
        body: Api<"JoinTokenRequest">;
        response: Api<"CreatedJoinToken">;
    };
    "DELETE /v1/join-tokens/{id}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/limits": {
        query: "prefix" | "max_keys" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"LimitList">;
    };
    "GET /v1/limits/system": {
        query: "consistency" | "min_index";
        body: never;
        response: Api<"SystemLimits">;
    };
    "DELETE /v1/limits/{key}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/limits/{key}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Limit">;
    };
    "PATCH /v1/limits/{key}": {
        query: "namespace";
        body: Api<"LimitRequestPatch">;
        response: Api<"Limit">;
    };
    "PUT /v1/limits/{key}": {
        query: "namespace";
        body: Api<"LimitRequest">;
        response: Api<"Limit">;
    };
    "POST /v1/limits/{key}/pause": {
        query: "namespace";
        body: Api<"PauseRequest">;
        response: Api<"Limit">;
    };
    "POST /v1/limits/{key}/resume": {
        query: "namespace";
        body: never;
        response: Api<"Limit">;
    };
    "GET /v1/namespaces": {
        query: "consistency" | "min_index";
        body: never;
        response: Api<"NamespaceList">;
    };
    "DELETE /v1/namespaces/{name}": {
        query: never;
        body: never;
        response: null;
    };
    "GET /v1/namespaces/{name}": {
        query: "consistency" | "min_index";
        body: never;
        response: Api<"Namespace">;
    };
    "PUT /v1/namespaces/{name}": {
        query: never;
        body: Api<"NamespaceRequest">;
        response: Api<"Namespace">;
    };
    "GET /v1/namespaces/{name}/quotas": {
        query: "consistency" | "min_index";
        body: never;
        response: Api<"NamespaceQuotas">;
    };
    "PATCH /v1/namespaces/{name}/quotas": {
        query: never;
        body: Api<"QuotaLimitsPatch">;
        response: Api<"NamespaceQuotas">;
    };
    "PUT /v1/namespaces/{name}/quotas": {
        query: never;
        body: Api<"QuotaLimits">;
        response: Api<"NamespaceQuotas">;
    };
    "PATCH /v1/namespaces/{name}/retention": {
        query: never;
        body: Api<"RetentionPatch">;
        response: Api<"Namespace">;
    };
    "PUT /v1/namespaces/{name}/retention": {
        query: never;
        body: unknown | unknown;
        response: Api<"Namespace">;
    };
    "GET /v1/operations": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"OperationList">;
    };
    "POST /v1/operations": {
        query: "namespace";
        body: Api<"OperationRequest">;
        response: Api<"Operation">;
    };
    "POST /v1/operations/preview": {
        query: "namespace";
        body: Api<"OperationRequest">;
        response: Api<"OperationPreview">;
    };
    "GET /v1/operations/{id}": {
        query: "wait" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Operation">;
    };
    "POST /v1/operations/{id}/cancel": {
        query: "namespace";
        body: never;
        response: Api<"Operation">;
    };
    "GET /v1/overview": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Overview">;
    };
    "GET /v1/queues": {
        query: "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"QueueList">;
    };
    "DELETE /v1/queues/{name}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/queues/{name}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Queue">;
    };
    "GET /v1/queues/{name}/backlog": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"QueueBacklog">;
    };
    "POST /v1/queues/{name}/pause": {
        query: "namespace";
        body: Api<"PauseRequest">;
        response: Api<"Queue">;
    };
    "POST /v1/queues/{name}/resume": {
        query: "namespace";
        body: never;
        response: Api<"Queue">;
    };
    "PATCH /v1/queues/{name}/retention": {
        query: "namespace";
        body: Api<"RetentionPatch">;
        response: Api<"Queue">;
    };
    "PUT /v1/queues/{name}/retention": {
        query: "namespace";
        body: unknown | unknown;
        response: Api<"Queue">;
    };
    "POST /v1/rollouts": {
        query: "namespace";
        body: Api<"RolloutRequest">;
        response: Api<"Run">;
    };
    "POST /v1/rollouts/plan": {
        query: "consistency" | "min_index" | "namespace";
        body: Api<"RolloutRequest">;
        response: Api<"RolloutPlan">;
    };
    "GET /v1/runs": {
        query: "workflow" | "state" | "tag" | "finished_after" | "finished_before" | "parent" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"RunList">;
    };
    "DELETE /v1/runs/{id}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/runs/{id}": {
        query: "wait" | "graph" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Run">;
    };
    "POST /v1/runs/{id}/cancel": {
        query: "namespace";
        body: Api<"ReasonRequest">;
        response: Api<"Run">;
    };
    "GET /v1/runs/{id}/explain": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"RunExplanation">;
    };
    "POST /v1/runs/{id}/pause": {
        query: "namespace";
        body: Api<"ReasonRequest">;
        response: Api<"Run">;
    };
    "POST /v1/runs/{id}/resume": {
        query: "namespace";
        body: Api<"ReasonRequest">;
        response: Api<"Run">;
    };
    "POST /v1/runs/{id}/retry": {
        query: "namespace";
        body: Api<"RetryRunRequest">;
        response: Api<"Run">;
    };
    "POST /v1/runs/{id}/rollback": {
        query: "namespace";
        body: Api<"RollbackRequest">;
        response: Api<"Run">;
    };
    "POST /v1/runs/{id}/signals/{name}": {
        query: "request" | "namespace";
        body: unknown;
        response: Api<"Run">;
    };
    "POST /v1/runs/{id}/steps/{step}/approve": {
        query: "namespace";
        body: Api<"VoteRequest">;
        response: Api<"Run">;
    };
    "GET /v1/runs/{id}/steps/{step}/items": {
        query: "state" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"RunItems">;
    };
    "POST /v1/runs/{id}/steps/{step}/reject": {
        query: "namespace";
        body: Api<"VoteRequest">;
        response: Api<"Run">;
    };
    "GET /v1/runs/{id}/targets": {
        query: "step" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"RolloutTargets">;
    };
    "POST /v1/runs/{id}/terminate": {
        query: "namespace";
        body: Api<"ReasonRequest">;
        response: Api<"Run">;
    };
    "GET /v1/runs/{id}/timeline": {
        query: "step" | "order" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"RunTimeline">;
    };
    "GET /v1/schedule-timeline": {
        query: "state" | "name" | "prefix" | "text" | "host" | "type" | "queue" | "tag" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"ScheduleTimeline">;
    };
    "GET /v1/schedules": {
        query: "state" | "name" | "prefix" | "text" | "host" | "type" | "queue" | "tag" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"ScheduleList">;
    };
    "POST /v1/schedules/pause": {
        query: "state" | "name" | "prefix" | "text" | "host" | "type" | "queue" | "tag" | "all" | "window" | "dry_run" | "namespace";
        body: Api<"PauseRequest">;
        response: Api<"MaintenanceResult">;
    };
    "POST /v1/schedules/preview": {
        query: "consistency" | "min_index" | "namespace";
        body: Api<"SchedulePreviewRequest">;
        response: Api<"SchedulePreview">;
    };
    "POST /v1/schedules/resume": {
        query: "state" | "name" | "prefix" | "text" | "host" | "type" | "queue" | "tag" | "all" | "window" | "dry_run" | "namespace";
        body: never;
        response: Api<"MaintenanceResult">;
    };
    "DELETE /v1/schedules/{name}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/schedules/{name}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Schedule">;
    };
    "PATCH /v1/schedules/{name}": {
        query: "replace" | "namespace";
        body: Api<"ScheduleDefinitionPatch">;
        response: Api<"Schedule">;
    };
    "PUT /v1/schedules/{name}": {
        query: "namespace";
        body: Api<"ScheduleDefinition">;
        response: Api<"Schedule">;
    };
    "POST /v1/schedules/{name}/backfill": {
        query: "namespace";
        body: Api<"BackfillRequest">;
        response: Api<"BackfillResult">;
    };
    "GET /v1/schedules/{name}/next": {
        query: "n" | "from" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"NextTicks">;
    };
    "POST /v1/schedules/{name}/pause": {
        query: "namespace";
        body: Api<"PauseRequest">;
        response: Api<"Schedule">;
    };
    "POST /v1/schedules/{name}/resume": {
        query: "namespace";
        body: never;
        response: Api<"Schedule">;
    };
    "POST /v1/schedules/{name}/run": {
        query: "wait" | "namespace";
        body: Api<"ReasonRequest">;
        response: Api<"Job"> | Api<"Run">;
    };
    "GET /v1/schedules/{name}/ticks": {
        query: "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"TickList">;
    };
    "GET /v1/schemas/resources.json": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: unknown;
    };
    "GET /v1/schemas/workflow.json": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: unknown;
    };
    "GET /v1/secrets": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"SecretList">;
    };
    "DELETE /v1/secrets/{name}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/secrets/{name}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Secret">;
    };
    "PUT /v1/secrets/{name}": {
        query: "namespace";
        body: Api<"SecretRequest">;
        response: Api<"Secret">;
    };
    "GET /v1/settings": {
        query: "consistency" | "min_index";
        body: never;
        response: Api<"Settings">;
    };
    "PATCH /v1/settings": {
        query: never;
        body: unknown;
        response: Api<"Settings">;
    };
    "GET /v1/stats": {
        query: "text" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Stats">;
    };
    "GET /v1/tokens": {
        query: "identity" | "limit" | "cursor" | "consistency" | "min_index";
        body: never;
        response: Api<"TokenList">;
    };
    "POST /v1/tokens": {
        query: never;
        body: Api<"TokenRequest">;
        response: Api<"CreatedToken">;
    };
    "DELETE /v1/tokens/{id}": {
        query: never;
        body: never;
        response: null;
    };
    "GET /v1/twins": {
        query: "differs" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"TwinList">;
    };
    "PATCH /v1/twins": {
        query: "selector" | "dry_run" | "namespace";
        body: unknown;
        response: Api<"AgentActionResult">;
    };
    "GET /v1/types": {
        query: "prefix" | "text" | "paused" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"JobTypeList">;
    };
    "DELETE /v1/types/{name}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/types/{name}": {
        query: "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"JobType">;
    };
    "PUT /v1/types/{name}": {
        query: "namespace";
        body: Api<"JobTypeDefinition">;
        response: Api<"JobType">;
    };
    "POST /v1/types/{name}/pause": {
        query: "namespace";
        body: Api<"PauseRequest">;
        response: Api<"JobType">;
    };
    "POST /v1/types/{name}/resume": {
        query: "namespace";
        body: never;
        response: Api<"JobType">;
    };
    "GET /v1/watch": {
        query: "token" | "after" | "consistency" | "min_index";
        body: never;
        response: unknown | null;
    };
    "POST /v1/watch-tokens": {
        query: "namespace";
        body: Api<"WatchTokenRequest">;
        response: Api<"WatchToken">;
    };
    "DELETE /v1/watch-tokens/{id}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/workflows": {
        query: "prefix" | "text" | "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"WorkflowList">;
    };
    "POST /v1/workflows/validate": {
        query: "input" | "consistency" | "min_index" | "namespace";
        body: unknown;
        response: Api<"WorkflowValidation">;
    };
    "DELETE /v1/workflows/{name}": {
        query: "namespace";
        body: never;
        response: null;
    };
    "GET /v1/workflows/{name}": {
        query: "version" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"Workflow">;
    };
    "PUT /v1/workflows/{name}": {
        query: "namespace";
        body: Api<"WorkflowRequest">;
        response: Api<"Workflow">;
    };
    "GET /v1/workflows/{name}/diff": {
        query: "from" | "to" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"WorkflowDiff">;
    };
    "POST /v1/workflows/{name}/plan": {
        query: "consistency" | "min_index" | "namespace";
        body: Api<"RunRequest">;
        response: Api<"WorkflowPlan">;
    };
    "POST /v1/workflows/{name}/runs": {
        query: "wait" | "namespace";
        body: Api<"RunRequest">;
        response: Api<"Run">;
    };
    "POST /v1/workflows/{name}/runs/batch": {
        query: "namespace";
        body: Array<Api<"RunRequest">>;
        response: Api<"StartRunsResult">;
    };
    "GET /v1/workflows/{name}/versions": {
        query: "limit" | "cursor" | "consistency" | "min_index" | "namespace";
        body: never;
        response: Api<"WorkflowVersions">;
    };
}

/** The submission fields that can be reused for more than one job. */
export const templateFields: string[];
