// Code generated from api/openapi.json by scripts/generate-types.sh. DO NOT EDIT.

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
        AgentActionResult: {
            /** @description Their ids. */
            agents: string[];
            /**
             * Format: int64
             * @description For how many of them something is different now.
             */
            changed: number;
            /** @description Nothing was done. */
            dry_run?: boolean;
        };
        AgentChange: {
            /**
             * Format: date-time
             * @description When, by the leader's clock.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The name of the token with which it was done; absent for the agent itself. */
            by?: string;
            /** @description More of it, such as the reason. */
            detail?: string;
            /** @description The node that the agent was connected to. */
            node?: string;
            /** @description connected, moved (from another node), upgraded, draining, disconnected, lost or left; or what operators have said: cordoned, uncordoned, changed (labels), told (to drain, shut down or restart). */
            what: string;
        };
        AgentGroup: {
            /** @description The first of them by id: all groups together show 1,000 at most. */
            agents: components["schemas"]["AgentValue"][];
            /**
             * Format: int64
             * @description How many of them are not connected.
             */
            away: number;
            /**
             * Format: int64
             * @description How many they are.
             */
            count: number;
            /**
             * Format: double
             * @description The average of all of them that have a value.
             */
            mean: number;
            /** @description What they have in common; empty for those that lack it. */
            name: string;
        };
        AgentGroups: {
            /** @description The gauges that they report, 500 at most. */
            gauges: string[];
            /** @description The 50 largest groups, by name. */
            groups: components["schemas"]["AgentGroup"][];
            /** @description The keys of the agents' labels, 500 at most. */
            labels: string[];
            /**
             * Format: double
             * @description The greatest value of an agent, at least 0.
             */
            max: number;
            /**
             * Format: int64
             * @description How many groups are left out.
             */
            more_groups?: number;
            /**
             * Format: int64
             * @description How many agents fit the selector.
             */
            total: number;
            /** @description The types that they handle, 500 at most. */
            types: string[];
        };
        AgentHistory: {
            /** @description The newest 32, oldest first. */
            changes: components["schemas"]["AgentChange"][];
        };
        AgentList: {
            agents: components["schemas"]["Agent"][];
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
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
        AgentStopRequest: {
            /** @description Don't wait until the agent's jobs have ended: they have as long as it gives them when it is stopped. */
            now?: boolean;
            /** @description Why, in a sentence. */
            reason?: string;
            /**
             * @description Wait no longer than that. What has not ended by then is as with now, and what the agent doesn't finish goes to other agents.
             * @example 1h30m
             */
            within?: string;
        };
        AgentTotals: {
            /**
             * Format: int64
             * @description Not connected, though they have not said goodbye.
             */
            away: number;
            /**
             * Format: int64
             * @description Connected, and kept from beginning jobs.
             */
            cordoned: number;
            /**
             * Format: int64
             * @description Connected, and finishing what they have.
             */
            draining: number;
            /**
             * Format: int64
             * @description Connected, and taking jobs.
             */
            ready: number;
            /**
             * Format: int64
             * @description How many jobs those that are ready run at once.
             */
            slots: number;
        };
        AgentValue: {
            id: string;
            /**
             * @description How it stands, in a word.
             * @enum {string}
             */
            state: "ready" | "draining" | "cordoned" | "disconnected" | "lost" | "left";
            /**
             * Format: double
             * @description The gauge that was asked for, or else its jobs divided by its slots; absent when that is not known.
             */
            value?: number;
        };
        Anomaly: {
            /** @description The rule that the data breaks. */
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
        Approval: {
            /** @description The names of the tokens that may answer. */
            by?: string[];
            /**
             * Format: int64
             * @description How many have to approve.
             */
            count: number;
            /** @description The JSON Schema of what is to be filled in. */
            form?: unknown;
            /** @description The roles that may; without both it is everybody who may submit. */
            roles?: string[];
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
            fence: number;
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
        AttentionItem: {
            /**
             * Format: int64
             * @description How many agents, runs or jobs it is about.
             */
            count: number;
            /**
             * @description agents_away: they have vanished; approvals: runs wait for one, among the newest 2,000 that are running and not part of another; certificate: that of this node expires within 14 days; dead_letters: jobs that have failed for good; no_agent: jobs wait, and no connected agent takes their type from their queue; queue_paused and type_paused: jobs wait meanwhile.
             * @enum {string}
             */
            kind: "agents_away" | "approvals" | "certificate" | "dead_letters" | "no_agent" | "queue_paused" | "type_paused";
            /** @description Of no_agent and queue_paused. */
            queue?: string;
            /**
             * Format: int64
             * @description Of approvals: the oldest run that waits.
             */
            run?: number;
            /**
             * Format: date-time
             * @description Since when, where that is known.
             * @example 2027-01-31T08:00:00.000Z
             */
            since?: string;
            /** @description Of no_agent and type_paused. */
            type?: string;
            /**
             * Format: date-time
             * @description Of certificate: when it expires.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
            /** @description Of approvals. */
            workflow?: string;
        };
        BackfillRequest: {
            /** @description Only count. */
            dry_run?: boolean;
            /**
             * Format: date-time
             * @description The first planned time that counts.
             * @example 2027-01-31T08:00:00.000Z
             */
            from: string;
            /** @description Why, in a sentence. */
            reason?: string;
            /**
             * Format: date-time
             * @description Up to here, itself not included; now by default, and not later.
             * @example 2027-01-31T08:00:00.000Z
             */
            to?: string;
        };
        BackfillResult: {
            /**
             * Format: int64
             * @description How many planned times there are in the range.
             */
            count: number;
            /** @description Nothing was made. */
            dry_run?: boolean;
            /**
             * Format: date-time
             * @description The first of them.
             * @example 2027-01-31T08:00:00.000Z
             */
            first?: string;
            /** @description The jobs that were made, in the order of the planned times. */
            jobs: number[];
            /**
             * Format: date-time
             * @description The last of them.
             * @example 2027-01-31T08:00:00.000Z
             */
            last?: string;
        };
        Batch: {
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
            id: number;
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
            parent?: number;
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
            parent?: number;
            /** @description Words to find it by. */
            tags?: string[];
        };
        BatchExplanation: {
            /** Format: int64 */
            batch: number;
            /** @description What can be done, a sentence each; empty when there is nothing to do. */
            next: string[];
            /** @description Why the batch has not ended, or how it has, a sentence each. */
            reasons: string[];
            /** @enum {string} */
            state: "open" | "running" | "cancelling" | "succeeded" | "failed" | "cancelled";
            /** @description The batch will not end until somebody acts. */
            stuck: boolean;
        };
        BatchItem: {
            /** @description No new job was made: this is one that was there, because the idempotency key was used before, or as joined says. */
            existing?: boolean;
            /** Format: int64 */
            id?: number;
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
        BatchList: {
            batches: components["schemas"]["Batch"][];
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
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
            result_bytes?: string;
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
            complete?: number;
            /**
             * Format: int64
             * @description The job that on_failure has made.
             */
            failure?: number;
            /**
             * Format: int64
             * @description The job that on_success has made.
             */
            success?: number;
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
            window?: string;
        };
        Change: {
            /**
             * @description How long after the change they may run.
             * @example 1h30m
             */
            delay?: string;
            /** @description What the handler gets. */
            payload?: unknown;
            /** @description What the handler gets, in base64. */
            payload_bytes?: string;
            /**
             * Format: int64
             * @description Higher first.
             */
            priority?: number;
            /** @description Where they wait. */
            queue?: string;
            /**
             * Format: date-time
             * @description When they may run.
             * @example 2027-01-31T08:00:00.000Z
             */
            run_at?: string;
        };
        Changes: {
            /**
             * Format: date-time
             * @description The clock of the node.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The names or ids of what events were about, by kind of resource, newest last. */
            changed: {
                [key: string]: string[] | null;
            };
            /** @description How many events there were, by type. */
            events: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The log index up to which the node knows everything.
             */
            index: number;
            /** @description Which node leads; empty for none. */
            leader: string;
            /** @description Kinds of which more has changed than is named. */
            partial?: string[];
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
            fence: number;
        };
        ClusterInfo: {
            /**
             * Format: int64
             * @description Only in the response to a restore: the number of anomalies in the backup. POST /v1/cluster/verify lists those that remain, with repairs.
             */
            anomalies?: number;
            /**
             * Format: int64
             * @description Up to where this node has applied it.
             */
            applied: number;
            /** @description Stays the same for the life of the cluster; empty until it has begun. */
            cluster_id: string;
            /**
             * Format: int64
             * @description Up to where the log is known to be decided.
             */
            commit: number;
            /** @description How much of a copy of the database this node has received; absent while it receives none. */
            installing?: components["schemas"]["SnapshotProgress"];
            /**
             * Format: date-time
             * @description When the leader was last heard of.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_contact?: string;
            /** @description The id of the node that decides; empty while there is none. */
            leader: string;
            /**
             * Format: int64
             * @description The oldest entry of the log that is kept.
             */
            log_first: number;
            /**
             * Format: int64
             * @description The newest entry of the log.
             */
            log_last: number;
            /** @description The members of the cluster as the leader sees them, or as this node knows them while there is no leader; absent when neither can be told. */
            members?: components["schemas"]["Member"][];
            /** @description Why members is absent. */
            members_error?: string;
            /** @description The id of this node. */
            node: string;
            /** @description This node has lost its database, and waits for a leader that sends it a copy. */
            refetching?: boolean;
            /** @description The members of the cluster, as this node knows them. */
            servers: components["schemas"]["Server"][];
            /**
             * Format: int64
             * @description The index of the newest snapshot marker.
             */
            snapshot: number;
            /** @description starting, follower, candidate, leader or stopped. */
            state: string;
            /**
             * Format: int64
             * @description Up to where it is in this node's database, on disk.
             */
            synced: number;
            /**
             * Format: int64
             * @description Counts leaderships.
             */
            term: number;
            /** @description Of the program on this node. */
            version: string;
            /** @description What this node waits for while it belongs to no cluster. */
            waiting?: string;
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
            id: number;
            /** @description Its first jobs, in the order of the request. */
            job_ids: number[];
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
            parent?: number;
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
        DeadLetterGroup: {
            /** Format: int64 */
            count: number;
            /** @description Names the group: error_group=… selects its jobs. */
            error_group?: string;
            error_kind: string;
            /** @description The error of the newest. */
            message?: string;
            /**
             * Format: date-time
             * @description When the last of them ended, likewise.
             * @example 2027-01-31T08:00:00.000Z
             */
            newest: string;
            /**
             * Format: date-time
             * @description When the first of them ended, those included that were redriven or removed since.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldest: string;
            type: string;
        };
        DeadLetterResult: {
            /**
             * Format: int64
             * @description How many of them were redriven or purged: 0 in a dry run.
             */
            changed: number;
            dry_run: boolean;
            /** @description The first 100 that were selected. */
            ids: number[];
            /**
             * Format: int64
             * @description How many dead letters were selected.
             */
            matched: number;
            /** @description The operation that does it in the background, because there are many; then changed is 0, and ids is empty. */
            operation?: components["schemas"]["Operation"];
        };
        DeadLetters: {
            /** @description There are more: they could not all be counted within half a second. */
            at_least?: boolean;
            /** @description All of them by type and error, the largest group first; 200 at most. */
            groups: components["schemas"]["DeadLetterGroup"][];
            /** @description One page of them, newest first. */
            jobs: components["schemas"]["Job"][];
            /**
             * Format: int64
             * @description How many smaller groups are left out.
             */
            more_groups?: number;
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
            /**
             * Format: int64
             * @description How many dead letters were looked at one by one, because no index answers for all of the filter.
             */
            scanned?: number;
            /**
             * Format: int64
             * @description How many dead letters the filter selects.
             */
            total: number;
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
        Defaults: {
            /** @description Limits on how much runs at once of what names the same key. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has. */
            fairness_key?: string;
            /** @description An expression that fairness_key is computed from, as key_from is for the keys of limits. */
            fairness_key_from?: string;
            /**
             * @description How long the agent may be silent before the attempt is lost; it lengthens that of the cluster, its setting lease, and never shortens it. At least 2s.
             * @example 1h30m
             */
            lease?: string;
            /**
             * Format: int64
             * @description How many executions may fail or time out. 1 means that the job runs at most once.
             */
            max_attempts?: number;
            /** @description Which of the agents that may have the job gets it: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. */
            placement?: string;
            /**
             * Format: int64
             * @description Higher first; in order of arrival within one priority.
             */
            priority?: number;
            /** @description The queue; it comes into being with the first job in it. */
            queue?: string;
            /** @description Limits on how much starts per time of what names the same key. */
            rate?: components["schemas"]["Rate"][];
            /** @description Which agents may have the job: a selector as for lists of agents. */
            requires?: string;
            /** @description The delays between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /** @description Words to find the job by. */
            tags?: string[];
            /**
             * @description Bounds one attempt; without it there is no limit.
             * @example 1h30m
             */
            timeout?: string;
        };
        Dependencies: {
            /** @description Places of earlier jobs in the same atomic batch, counted from 0. */
            items?: number[];
            /** @description Ids of jobs that are there. A list of them may stand for the whole. */
            jobs?: number[];
            /**
             * @description What becomes of the job when one of them ends and has not completed: it fails, too; it goes on; or it waits until that one was run again. "fail" by default.
             * @enum {string}
             */
            on_failure?: "fail" | "go_on" | "wait";
        };
        DrainRequest: {
            /**
             * @description The id of the node.
             * @example n-k3xq7w2abc
             */
            id: string;
            /** @description false ends the draining; true when it is absent. */
            on?: boolean;
        };
        ErrorPolicy: {
            /**
             * @description Until the next attempt; absent for what the job's retry policy says.
             * @example 1h30m
             */
            delay?: string;
            /**
             * @description What follows.
             * @enum {string}
             */
            do: "retry" | "fail" | "snooze";
            /** @description Which failures: by their kind, or by "kind: message"; * is any text. */
            match: string;
        };
        ErrorRule: {
            /**
             * @description Until the next attempt; without it the job's retry policy says.
             * @example 1h30m
             */
            delay?: string;
            /**
             * @description retry counts the failure and tries again after delay; fail ends the job; snooze counts no failure and tries again after delay.
             * @enum {string}
             */
            do: "retry" | "fail" | "snooze";
            /**
             * @description A kind of error such as timeout; or a pattern, in which * is any text, for the kind or for kind and message as "kind: message".
             * @example smtp: 4*
             */
            match: string;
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
            fence?: number;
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
            job?: number;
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
        EventList: {
            events: components["schemas"]["Event"][];
            /**
             * @description Where the next page begins: give it as after.
             * @example 1234.0
             */
            next: string;
        };
        Explanation: {
            /** Format: int64 */
            job: number;
            /** @description What can be done, a sentence each; empty when there is nothing to do. */
            next: string[];
            /** @description Why the job is not running, or how it ended, a sentence each. */
            reasons: string[];
            /** @enum {string} */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
            /** @description Nothing will happen to the job until somebody acts, or an agent comes. */
            stuck: boolean;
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
            position?: number;
        };
        Health: {
            /** @example ok */
            status: string;
            version?: string;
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
            batch?: number;
            /**
             * Format: int64
             * @description The batch whose end has made the job.
             */
            callback_of?: number;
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
            fence?: number;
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
            id: number;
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
            payload_bytes?: string;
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
            result_bytes?: string;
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
            waiting_for?: number[];
        };
        JobError: {
            /**
             * Format: int64
             * @description Which job.
             */
            job: number;
            /** @description Why it could not be changed. */
            message: string;
        };
        JobEvents: {
            /** @description Oldest first. Those that the feed no longer keeps are missing. */
            events: components["schemas"]["Event"][];
        };
        JobList: {
            jobs: components["schemas"]["Job"][];
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
            /**
             * Format: int64
             * @description How many jobs were looked at one by one, because no index answers for all of the filter. That ends after half a second: a page may then be short, or empty, although there is more.
             */
            scanned?: number;
        };
        JobLog: {
            /**
             * Format: int64
             * @description Which attempt the lines are of; 0 when there was none yet.
             */
            attempt: number;
            /** @description What is missing between these lines and before them: all of it, and where the first gap is. The line after each gap has its own cut. */
            cut?: components["schemas"]["LogGap"];
            /** Format: int64 */
            job: number;
            /** @description In order. */
            lines: components["schemas"]["LogLine"][];
            /**
             * Format: int64
             * @description There is more: give it as after, together with attempt.
             */
            next_after?: number;
            /**
             * @description Where the job stands.
             * @enum {string}
             */
            state: "scheduled" | "pending" | "dispatched" | "running" | "completed" | "failed" | "timed_out" | "cancelled" | "expired";
        };
        JobPatch: {
            /**
             * @description How long from now until it may run, instead of run_at.
             * @example 1h30m
             */
            delay?: string;
            /** @description What the handler gets. */
            payload?: unknown;
            /** @description Raw bytes in base64, instead of payload. */
            payload_bytes?: string;
            /**
             * Format: int64
             * @description Higher first.
             */
            priority?: number;
            /** @description Where it waits. */
            queue?: string;
            /**
             * Format: date-time
             * @description When it may run; a moment that has passed, or null, means at once.
             * @example 2027-01-31T08:00:00.000Z
             */
            run_at?: string;
        };
        JobType: {
            /**
             * Format: int64
             * @description How many connected agents handle it.
             */
            agents: number;
            /**
             * Format: date-time
             * @description When something was said of it first.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description What its jobs get that don't say it themselves. */
            defaults?: components["schemas"]["Defaults"];
            /** @description For people. */
            description?: string;
            /** @description What follows certain failures. */
            errors?: components["schemas"]["ErrorPolicy"][];
            /** @description The type, as jobs name it. */
            name: string;
            /** @description Where it is; absent for the default one. */
            namespace?: string;
            /** @description Why it is paused. */
            pause_reason?: string;
            /** @description Whether none of its jobs is given to an agent. */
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
            /** @description How long its jobs are kept after they ended; what is absent is left to their queue. */
            retention?: components["schemas"]["Retention"];
            /**
             * Format: int64
             * @description Changes with everything here. The ETag begins with it.
             */
            revision: number;
            /** @description The JSON Schema of the payload. */
            schema?: unknown;
            /**
             * Format: date-time
             * @description When it was changed last.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
            /** @description The name of the token with which its definition was changed last; absent when there was none. */
            updated_by?: string;
        };
        JobTypeDefinition: {
            /** @description What jobs of the type get that don't say it themselves. */
            defaults?: components["schemas"]["TypeDefaults"];
            /** @description For people. */
            description?: string;
            /** @description What follows certain failures; the first that matches counts. */
            errors?: components["schemas"]["ErrorRule"][];
            /**
             * @description How long jobs of the type are kept after they ended.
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
            /** @description The JSON Schema of the payload (draft 4 to 2020-12), up to 64 KiB. It can refer only to itself. Jobs that don't fit are refused. */
            schema?: Record<string, never> | boolean;
        };
        JobTypeList: {
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
            types: components["schemas"]["JobType"][];
        };
        JoinRequest: {
            /**
             * @description The cluster port of another node.
             * @example 10.0.0.2:7701
             */
            address: string;
        };
        KeyUsage: {
            /**
             * Format: int64
             * @description How many units may run at once: what is declared, else what the newest jobs say.
             */
            concurrency?: number;
            /** @description The key. */
            key: string;
            /** @description There are others that wait, which nobody has counted. */
            more?: boolean;
            /** @description How many units may start per time, likewise. */
            rate?: components["schemas"]["RateLimit"];
            /**
             * Format: int64
             * @description Units that count against its concurrency.
             */
            running?: number;
            /**
             * @description When the next job may start, by its rate.
             * @example 1h30m
             */
            starts_in?: string;
            /** @description How it stands as a tenant, by queue. */
            turns?: components["schemas"]["TenantUsage"][];
            /**
             * Format: int64
             * @description Jobs that wait because one of its limits is full.
             */
            waiting?: number;
        };
        Limit: {
            /**
             * Format: int64
             * @description How many units may run at once.
             */
            concurrency?: number;
            /** @description This very key, or pattern, was declared; otherwise jobs name it. */
            declared: boolean;
            /** @description What it is for. */
            description?: string;
            /** @description A key, or a pattern that ends with * for all keys that begin so, each counted for itself. */
            key: string;
            /** @description Where it is; absent for the default one. */
            namespace?: string;
            /** @description Why nothing starts that names the key; absent while it may. */
            paused?: components["schemas"]["Paused"];
            /** @description How many units may start per time. */
            rate?: components["schemas"]["RateLimit"];
            /**
             * Format: int64
             * @description Grows with each change; the ETag begins with it.
             */
            revision?: number;
            /**
             * Format: date-time
             * @description When it was declared or changed last; absent when nothing is declared.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at?: string;
            /** @description The name of the token with which that was done. */
            updated_by?: string;
            /** @description What is going on with the key, as the leader knows; absent for a pattern, for a key that no job names now, and while there is no leader. */
            use?: components["schemas"]["KeyUsage"];
            /**
             * Format: int64
             * @description How many turns those have whose fairness key it is, where others have one.
             */
            weight?: number;
        };
        LimitList: {
            limits: components["schemas"]["Limit"][];
            /**
             * Format: int64
             * @description How many keys in use are not listed; a longer prefix finds them.
             */
            more?: number;
        };
        LimitRequest: {
            /**
             * Format: int64
             * @description How many units may run at once; without it, what the jobs say.
             */
            concurrency?: number;
            /** @description What it is for. */
            description?: string;
            /** @description How many units may start per time; without it, what the jobs say. */
            rate?: components["schemas"]["RateLimit"];
            /**
             * Format: int64
             * @description How many turns those have whose fairness key it is, where others have one.
             */
            weight?: number;
        };
        LogGap: {
            /**
             * Format: int64
             * @description The number of the last line before the gap.
             */
            after: number;
            /** Format: int64 */
            attempt: number;
            /**
             * Format: int64
             * @description About how long they were.
             */
            bytes: number;
            /**
             * Format: int64
             * @description How many lines are missing.
             */
            lines: number;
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
            fence: number;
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
        LoopProgress: {
            /**
             * Format: int64
             * @description Have completed.
             */
            completed: number;
            /**
             * Format: int64
             * @description Have not.
             */
            failed: number;
            /**
             * Format: int64
             * @description Being done.
             */
            running: number;
            /** @description The items, when they were looked up at the start. */
            targets?: unknown;
            /**
             * Format: int64
             * @description How many items there are.
             */
            total: number;
        };
        Member: {
            /** @description Where the other nodes reach it. */
            address: string;
            /** @description Whether the leader has heard of it lately. */
            alive: boolean;
            /**
             * Format: int64
             * @description How much of the log it has applied.
             */
            applied: number;
            /** @description Misconfigured nodes that this node has seen in the last two minutes: nodes of other clusters with the same key, duplicate node IDs, and members unknown to the leader. Each entry includes the fix. */
            conflicts?: string[];
            /** @description Set while this node's state differs from another node's and no majority agrees on either. Names the log index and each node's checksum. */
            divergence?: string;
            /** @description It gives its agents away and takes no new ones. */
            draining?: boolean;
            /** @description Where its API is. */
            http?: string;
            /** @description The node's id, the same for ever. */
            id: string;
            /** @description How much of a copy of the database it has received; absent while it receives none. */
            installing?: components["schemas"]["SnapshotProgress"];
            /**
             * Format: int64
             * @description How many entries the leader is ahead of that.
             */
            lag: number;
            /**
             * Format: date-time
             * @description When the leader last has.
             * @example 2027-01-31T08:00:00.000Z
             */
            last_contact?: string;
            /** @description Whether it leads. */
            leader: boolean;
            memory?: components["schemas"]["Memory"];
            /** @description There was no leader to ask: this is what the node that answered knows itself. */
            stale?: boolean;
            /** @description How it stands: ready, joining, installing (it receives a copy of the database), restoring, draining, troubled, stopping, stopped, silent, or unknown without a leader to ask. */
            state: string;
            /** @description The cause while the node's write path is stuck; absent otherwise. */
            stuck?: string;
            /** @description What is wrong with its disk; absent when nothing is known to be. */
            trouble?: string;
            /** @description Of the program on it. */
            version?: string;
            /** @description Whether it counts for majorities; not before it has caught up. */
            voter: boolean;
        };
        Memory: {
            full?: boolean;
            /** Format: int64 */
            limit: number;
            /** Format: int64 */
            used: number;
        };
        MinuteStats: {
            /**
             * Format: date-time
             * @description When it began.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /**
             * Format: int64
             * @description Jobs that have completed.
             */
            completed: number;
            /**
             * Format: int64
             * @description Attempts that have failed or timed out.
             */
            failed: number;
            /**
             * @description The longest of these.
             * @example 1h30m
             */
            longest_wait?: string;
            /**
             * Format: int64
             * @description Attempts that were given to an agent.
             */
            started: number;
            /**
             * Format: int64
             * @description Jobs that were submitted.
             */
            submitted: number;
            /**
             * @description How long their jobs had been ready then, on average.
             * @example 1h30m
             */
            waited?: string;
        };
        MultiplexedCall: {
            /** @description Who is to answer. */
            agent: string;
            /** @description Nobody waits for the call with this id any more. Besides the id nothing else is said then. */
            hangup?: boolean;
            /**
             * Format: int64
             * @description Stands in the answer, too; a number from 1 on that no other open call of the request has.
             */
            id: number;
            /** @description Any JSON value. */
            payload?: unknown;
            /** @description A payload of raw bytes, in base64. */
            payload_bytes?: string;
            /**
             * @description How long the handler has, 30s by default, at most 24h.
             * @example 1h30m
             */
            timeout?: string;
            /** @description The handler is the one for jobs of this type. */
            type: string;
        };
        MultiplexedReply: {
            agent: string;
            /** @description Why it has not completed. */
            error?: components["schemas"]["Failure"];
            /**
             * Format: int64
             * @description That of the call; 0 with an error that ends the request.
             */
            id: number;
            /** @description completed, failed, timed_out or cancelled. */
            outcome: string;
            /** @description What the handler returned. */
            result?: unknown;
            /** @description What the handler returned, in base64. */
            result_bytes?: string;
            /**
             * Format: int64
             * @description How long it took, in milliseconds.
             */
            took_ms: number;
        };
        Namespace: {
            /**
             * Format: int64
             * @description How many of its agents are connected.
             */
            agents: number;
            /**
             * Format: date-time
             * @description When it was made; absent for the default one.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at?: string;
            /** @description The name of the token with which it was made. */
            created_by?: string;
            description?: string;
            /** @description How many jobs it has in each state; states without any are left out. */
            jobs: {
                [key: string]: number;
            };
            name: string;
            /** @description How long jobs in it are kept after they ended; what is absent is left to the settings of the cluster. */
            retention?: components["schemas"]["Retention"];
            /**
             * Format: int64
             * @description How many schedules it has.
             */
            schedules: number;
            /**
             * Format: int64
             * @description Of how many types of jobs something is said in it.
             */
            types: number;
        };
        NamespaceList: {
            /** @description The default one first, then by name. */
            namespaces: components["schemas"]["Namespace"][];
        };
        NamespaceRequest: {
            /** @description For people. */
            description?: string;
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
        NextTicks: {
            /** @description In order. Fewer than were asked for means that there are no more. */
            next: components["schemas"]["PlannedTime"][];
            /** @description It is paused: without an end, nothing of this fires before it is resumed. */
            paused?: boolean;
            /**
             * Format: date-time
             * @description When the pause ends by itself; what is planned up to then is left out.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_until?: string;
        };
        Operation: {
            /**
             * @description What is done to each job.
             * @enum {string}
             */
            action: "cancel" | "retry" | "redrive" | "delete" | "set";
            /** @description There were more than could be counted then. */
            at_least?: boolean;
            /**
             * Format: date-time
             * @description When it was begun.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The name of the token with which it was begun. */
            created_by?: string;
            /**
             * Format: int64
             * @description How many jobs were changed.
             */
            done: number;
            /** @description Why the operation could not go on. */
            error?: string;
            /** @description Why the first of them did. */
            errors?: components["schemas"]["JobError"][];
            /**
             * Format: int64
             * @description How many refused.
             */
            failed: number;
            /** @description Which jobs, in the grammar of GET /v1/jobs. */
            filter: string;
            /**
             * Format: date-time
             * @description When it ended.
             * @example 2027-01-31T08:00:00.000Z
             */
            finished_at?: string;
            /**
             * Format: int64
             * @description Of the same sequence as the ids of jobs.
             */
            id: number;
            /** @description Where its jobs are; absent for the default one. */
            namespace?: string;
            /**
             * Format: int64
             * @description How many jobs are changed in a second at most.
             */
            per_second?: number;
            /**
             * Format: int64
             * @description All jobs up to this one were looked at.
             */
            position: number;
            /**
             * Format: double
             * @description How far it is, 0 to 100.
             */
            progress: number;
            /** @description Why, as was said at the start. */
            reason?: string;
            /**
             * Format: int64
             * @description Grows with each step.
             */
            revision: number;
            /** @description What is changed about them. A payload of more than 1 KiB is dropped when the operation ends. */
            set?: components["schemas"]["Change"];
            /**
             * Format: int64
             * @description How many had got into a state in which there was nothing to do.
             */
            skipped: number;
            /**
             * @description Where the operation stands.
             * @enum {string}
             */
            state: "running" | "completed" | "cancelled" | "failed";
            /**
             * Format: int64
             * @description The newest job that there was at the start: later ones are left alone.
             */
            through: number;
            /**
             * Format: int64
             * @description How many jobs fitted at the start.
             */
            total: number;
        };
        OperationList: {
            operations: components["schemas"]["Operation"][];
        };
        OperationPreview: {
            /**
             * @description What would be done to each job.
             * @enum {string}
             */
            action: "cancel" | "retry" | "redrive" | "delete" | "set";
            /** @description There are more: they could not all be counted within 2 seconds. */
            at_least: boolean;
            /** @description Always true: nothing was done. */
            dry_run: boolean;
            /** @description The filter as it would be kept: with states, and with times that are moments. */
            filter: string;
            /**
             * Format: int64
             * @description How many jobs fit now.
             */
            matched: number;
        };
        OperationRequest: {
            /**
             * @description What is done to each job. cancel also asks running ones to stop; retry and redrive are for dead letters unless the filter names other states; delete is for jobs that have ended; set changes those that wait.
             * @enum {string}
             */
            action: "cancel" | "retry" | "redrive" | "delete" | "set";
            /** @description Only count. */
            dry_run?: boolean;
            /** @description Which jobs; {} is all of them. */
            filter: {
                /** @description Only jobs that one of these agents has, or had last. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                agent?: string | string[];
                /** @description Only jobs that one of these batches counts. */
                batch?: string | string[];
                /** @description Only jobs with this correlation id. */
                correlation_id?: string;
                /** @description Only jobs submitted at or after this time; a duration such as 24h counts back from now. */
                created_after?: string;
                /** @description Only jobs submitted before this time. */
                created_before?: string;
                /** @description Only dead letters that failed alike: error_group of one of them, as GET /v1/dead-letters has it for each group. */
                error_group?: string;
                /** @description Only jobs whose last error is of one of these kinds. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                error_kind?: string | string[];
                /** @description Only jobs that ended at or after this time. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                finished_after?: string;
                /** @description Only jobs that ended before this time. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                finished_before?: string;
                metadata?: {
                    [key: string]: string;
                };
                /** @description Only jobs of one of these queues. */
                queue?: string | string[];
                /** @description Only jobs that one of these schedules made. */
                schedule?: string | string[];
                /** @description Only jobs in one of these states. */
                state?: string | string[];
                /** @description Only jobs with all of these tags. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                tag?: string | string[];
                /** @description Only jobs in which this text occurs: in type, queue, tags, metadata, correlation id, error or payload. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                text?: string;
                /** @description Only jobs of one of these types. */
                type?: string | string[];
            } | string;
            /**
             * Format: int64
             * @description How many jobs are changed in a second at most; by default as many as leave others their latency.
             */
            per_second?: number;
            /** @description Why; it is kept with jobs that are cancelled. */
            reason?: string;
            /** @description What set changes. For redrive, payload and queue. */
            set?: components["schemas"]["JobPatch"];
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
        Overview: {
            agents: components["schemas"]["AgentTotals"];
            /** @description What needs a person, 100 at most. */
            attention: components["schemas"]["AttentionItem"][];
            /** @description The last hour, minute by minute, as far as this node has seen it; the last one goes on. */
            minutes: components["schemas"]["MinuteStats"][];
        };
        PauseRequest: {
            /**
             * @description For how long from now, instead of until.
             * @example 1h30m
             */
            for?: string;
            /** @description Why, in a sentence. */
            reason?: string;
            /**
             * Format: date-time
             * @description When it goes on by itself; without it, and without for, never.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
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
        PlannedStep: {
            /** @description Names the step. */
            id: string;
            /**
             * Format: int64
             * @description For how many items it is done; absent when that is not known.
             */
            items?: number;
            /** @description Why, unless it runs. */
            reason?: string;
            /** @description run, skip, fail, or maybe when that depends on what other steps give. */
            will: string;
        };
        PlannedTime: {
            /**
             * Format: date-time
             * @description When it fires: later by the jitter.
             * @example 2027-01-31T08:00:00.000Z
             */
            fires_at: string;
            /**
             * @description planned_at as a clock in the schedule's zone shows it.
             * @example 2027-03-28T03:00:00+02:00
             */
            local: string;
            /**
             * Format: date-time
             * @description The tick: what the expressions name, and what names the tick in the history.
             * @example 2027-01-31T08:00:00.000Z
             */
            planned_at: string;
            /**
             * @description What the zone is called then.
             * @example CEST
             */
            zone: string;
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
            job?: number;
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
        PurgeRequest: {
            /** @description Only count. */
            dry_run?: boolean;
            /** @description The parameters of GET /v1/jobs: as an object, or as text in the form of a query (type=a&queue=b). */
            filter?: {
                /** @description Only jobs that one of these agents has, or had last. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                agent?: string | string[];
                /** @description Only jobs that one of these batches counts. */
                batch?: string | string[];
                /** @description Only jobs with this correlation id. */
                correlation_id?: string;
                /** @description Only jobs submitted at or after this time; a duration such as 24h counts back from now. */
                created_after?: string;
                /** @description Only jobs submitted before this time. */
                created_before?: string;
                /** @description Only dead letters that failed alike: error_group of one of them, as GET /v1/dead-letters has it for each group. */
                error_group?: string;
                /** @description Only jobs whose last error is of one of these kinds. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                error_kind?: string | string[];
                /** @description Only jobs that ended at or after this time. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                finished_after?: string;
                /** @description Only jobs that ended before this time. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                finished_before?: string;
                metadata?: {
                    [key: string]: string;
                };
                /** @description Only jobs of one of these queues. */
                queue?: string | string[];
                /** @description Only jobs that one of these schedules made. */
                schedule?: string | string[];
                /** @description Only jobs in one of these states. */
                state?: string | string[];
                /** @description Only jobs with all of these tags. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                tag?: string | string[];
                /** @description Only jobs in which this text occurs: in type, queue, tags, metadata, correlation id, error or payload. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                text?: string;
                /** @description Only jobs of one of these types. */
                type?: string | string[];
            } | string;
            /** @description Which ones; those that are no dead letters are passed over. */
            ids?: number[];
        };
        Queue: {
            /**
             * Format: int64
             * @description How many jobs have completed in a minute that ended up to ten seconds ago.
             */
            completed_last_minute: number;
            /** @description How many jobs there are in each state; states without any are left out. */
            counts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description How many attempts have failed or timed out in that minute.
             */
            failed_last_minute: number;
            /**
             * Format: int64
             * @description How many tenants are left out.
             */
            more_turns?: number;
            /**
             * Format: int64
             * @description How many types are left out.
             */
            more_types?: number;
            name: string;
            namespace?: string;
            /**
             * Format: date-time
             * @description Since when the pending job waits that has waited longest; absent when none waits, and in long lists.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldest_waiting_at?: string;
            paused: boolean;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_at?: string;
            paused_by?: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_until?: string;
            reason?: string;
            retention?: components["schemas"]["Retention"];
            /** @description The tenants of the queue, in the order in which they have their turns; 100 at most. Lists of queues leave them out. */
            turns?: components["schemas"]["TenantStatus"][];
            /** @description By type, those first of which most are waiting or running; 100 at most. Lists of queues leave them out. */
            types?: components["schemas"]["TypeStats"][];
        };
        QueueList: {
            queues: components["schemas"]["Queue"][];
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
        RateLimit: {
            /**
             * Format: int64
             * @description How many may start at once after a pause; by default they are spread evenly.
             */
            burst?: number;
            /**
             * Format: int64
             * @description How many units may start every per.
             */
            n: number;
            /**
             * @description The time for n.
             * @example 1h30m
             */
            per: string;
        };
        ReasonRequest: {
            /** @description Why, in a sentence. */
            reason?: string;
        };
        RedriveRequest: {
            /** @description Only count. */
            dry_run?: boolean;
            /** @description The parameters of GET /v1/jobs: as an object, or as text in the form of a query (type=a&queue=b). */
            filter?: {
                /** @description Only jobs that one of these agents has, or had last. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                agent?: string | string[];
                /** @description Only jobs that one of these batches counts. */
                batch?: string | string[];
                /** @description Only jobs with this correlation id. */
                correlation_id?: string;
                /** @description Only jobs submitted at or after this time; a duration such as 24h counts back from now. */
                created_after?: string;
                /** @description Only jobs submitted before this time. */
                created_before?: string;
                /** @description Only dead letters that failed alike: error_group of one of them, as GET /v1/dead-letters has it for each group. */
                error_group?: string;
                /** @description Only jobs whose last error is of one of these kinds. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                error_kind?: string | string[];
                /** @description Only jobs that ended at or after this time. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                finished_after?: string;
                /** @description Only jobs that ended before this time. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                finished_before?: string;
                metadata?: {
                    [key: string]: string;
                };
                /** @description Only jobs of one of these queues. */
                queue?: string | string[];
                /** @description Only jobs that one of these schedules made. */
                schedule?: string | string[];
                /** @description Only jobs in one of these states. */
                state?: string | string[];
                /** @description Only jobs with all of these tags. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                tag?: string | string[];
                /** @description Only jobs in which this text occurs: in type, queue, tags, metadata, correlation id, error or payload. No index answers for it: jobs are looked at one by one, see scanned in the answer. */
                text?: string;
                /** @description Only jobs of one of these types. */
                type?: string | string[];
            } | string;
            /** @description Which ones; those that are no dead letters are passed over. */
            ids?: number[];
            /** @description Replaces the payload of all of them. */
            payload?: unknown;
            /** @description Replaces the queue of all of them. */
            queue?: string;
        };
        RemoveRequest: {
            /** @description Remove it although too few of the others answer for a majority; it takes effect when they do. */
            force?: boolean;
            /**
             * @description The id of the server.
             * @example n-k3xq7w2abc
             */
            id: string;
        };
        Retention: {
            /**
             * @description For jobs that ended as cancelled; absent for what is said less specifically.
             * @example 1h30m
             */
            cancelled?: string;
            /**
             * @description For jobs that ended as completed; absent for what is said less specifically.
             * @example 1h30m
             */
            completed?: string;
            /**
             * @description For jobs that ended as expired; absent for what is said less specifically.
             * @example 1h30m
             */
            expired?: string;
            /**
             * @description For jobs that ended as failed; absent for what is said less specifically.
             * @example 1h30m
             */
            failed?: string;
            /**
             * @description For jobs that ended as timed_out; absent for what is said less specifically.
             * @example 1h30m
             */
            timed_out?: string;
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
        RetryRunRequest: {
            /** @description Another input. What has completed keeps its result. The input cannot change after an approval step has completed. */
            input?: unknown;
        };
        Run: {
            /** @description The step whose steps the run does once, for one item of it; absent for a whole workflow. */
            body?: string;
            /** @description What has begun it; absent when somebody asked for it. */
            cause?: components["schemas"]["RunCause"];
            /**
             * Format: date-time
             * @description When it was asked for.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The name of the token with which that was done. */
            created_by?: string;
            /**
             * Format: date-time
             * @description When it times out; absent for never.
             * @example 2027-01-31T08:00:00.000Z
             */
            deadline?: string;
            /**
             * Format: date-time
             * @description When it ended last.
             * @example 2027-01-31T08:00:00.000Z
             */
            ended_at?: string;
            /** @description Why it did not complete. */
            error?: components["schemas"]["RunError"];
            /** @description All steps of the definition, when graph asks for them. */
            graph?: components["schemas"]["WorkflowStep"][];
            /**
             * Format: int64
             * @description Lower than the ids of its jobs.
             */
            id: number;
            /** @description The one with which it was begun. */
            idempotency_key?: string;
            /** @description With its defaults. */
            input?: unknown;
            /** @description What it shares with the runs that it takes turns with. */
            key?: string;
            /** @description Where it is, and its jobs with it; absent for the default one. */
            namespace?: string;
            /**
             * @description The state in which it will end, once that is decided.
             * @enum {string}
             */
            outcome?: "pending" | "running" | "paused" | "stopping" | "compensating" | "finishing" | "completed" | "failed" | "cancelled" | "timed_out";
            /** @description What it returned. */
            output?: unknown;
            /** @description The step of another run that has begun it; absent when none has. */
            parent?: components["schemas"]["StepRef"];
            /**
             * Format: date-time
             * @description Since when it has been paused.
             * @example 2027-01-31T08:00:00.000Z
             */
            paused_at?: string;
            /** @description The name of the token with which it was paused. */
            paused_by?: string;
            /** @description Why it is paused, or was cancelled. */
            reason?: string;
            /**
             * @description How long it is kept after its end, if that is not what the cluster does with completed jobs.
             * @example 1h30m
             */
            retention?: string;
            /** Format: int64 */
            retries?: number;
            /** @description Those that no step has waited for yet. */
            signals?: components["schemas"]["Signal"][];
            /**
             * Format: date-time
             * @description When its first step could begin.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at?: string;
            /**
             * @description pending waits for runs with the same key; paused begins no steps; stopping waits for what it has begun; compensating undoes what was done.
             * @enum {string}
             */
            state: "pending" | "running" | "paused" | "stopping" | "compensating" | "finishing" | "completed" | "failed" | "cancelled" | "timed_out";
            /** @description Those that have begun or were skipped, in this order. A step ~ID undoes the step ID. */
            steps: components["schemas"]["RunStep"][];
            /** @description Words to find it by. */
            tags?: string[];
            undo?: boolean;
            /**
             * Format: int64
             * @description The definition that it keeps to its end.
             */
            version: number;
            /** @description What it does. */
            workflow: string;
        };
        RunCause: {
            /** @description Which tick, event or delivery it was. */
            id?: string;
            /** @description schedule, event, webhook or run. */
            kind?: string;
            /** @description The name of the schedule or trigger, or the ID of the step. */
            name?: string;
        };
        RunError: {
            /**
             * Format: int64
             * @description Its item.
             */
            item?: number;
            /** @description A word for programs. */
            kind: string;
            /** @description For people. */
            message: string;
            /** @description The step that failed. */
            step?: string;
        };
        RunExplanation: {
            /** @description In sentences, with what to do next; of a run that has ended, how it did. */
            reasons: string[];
            /**
             * @description Where the run stands.
             * @enum {string}
             */
            state: "pending" | "running" | "paused" | "stopping" | "compensating" | "finishing" | "completed" | "failed" | "cancelled" | "timed_out";
        };
        RunItem: {
            /**
             * Format: int64
             * @description The run that does it.
             */
            child?: number;
            /**
             * Format: date-time
             * @description When it ended.
             * @example 2027-01-31T08:00:00.000Z
             */
            ended_at?: string;
            /** @description Why it did not complete. */
            error?: components["schemas"]["RunError"];
            /**
             * Format: int64
             * @description From 1.
             */
            item?: number;
            /**
             * Format: int64
             * @description The job that does it.
             */
            job?: number;
            /** @description What it hands on. */
            output?: unknown;
            /**
             * Format: int64
             * @description The run.
             */
            run: number;
            /**
             * @description Where it stands.
             * @enum {string}
             */
            state: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /** @description The step. */
            step: string;
        };
        RunItems: {
            items: components["schemas"]["RunItem"][];
            /**
             * Format: int64
             * @description Where the next page begins: give it as after. Absent on the last one.
             */
            next?: number;
        };
        RunList: {
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
            runs: components["schemas"]["Run"][];
        };
        RunRequest: {
            /** @description The same key with the same body returns the first run for as long as that is kept. May be sent as the header Idempotency-Key. */
            idempotency_key?: string;
            /** @description What the definition declares; its defaults are filled in. */
            input?: unknown;
            /** @description Words to find it by. */
            tags?: string[];
            /**
             * Format: int64
             * @description An older definition than the newest.
             */
            version?: number;
        };
        RunStep: {
            /** Format: int64 */
            branch?: number;
            /**
             * Format: date-time
             * @description When it ended.
             * @example 2027-01-31T08:00:00.000Z
             */
            ended_at?: string;
            /** @description Why it did not complete. */
            error?: components["schemas"]["RunError"];
            /** @description That of the definition. */
            id: string;
            /** @description How far it is with its items. */
            items?: components["schemas"]["LoopProgress"];
            /**
             * Format: int64
             * @description The job that does it.
             */
            job?: number;
            /** @description What it hands on. */
            output?: unknown;
            /** @description Why it was skipped, or what it waits for. */
            reason?: string;
            /**
             * Format: int64
             * @description The run that does it.
             */
            run?: number;
            /**
             * Format: date-time
             * @description When it began.
             * @example 2027-01-31T08:00:00.000Z
             */
            started_at?: string;
            /**
             * @description waiting is for a time, a signal, an event or an approval.
             * @enum {string}
             */
            state: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /** @description The latest durable steps of its job (about 70 at most), without results, and what the job is waiting for. */
            steps?: components["schemas"]["Steps"];
            /** @enum {string} */
            stopping?: "running" | "waiting" | "completed" | "skipped" | "failed" | "cancelled" | "timed_out";
            /**
             * Format: int64
             * @description How often it was begun.
             */
            times?: number;
            /** Format: int64 */
            tries?: number;
            /**
             * Format: date-time
             * @description When it goes on or times out.
             * @example 2027-01-31T08:00:00.000Z
             */
            until?: string;
            /** @description The answers to an approval. */
            votes?: components["schemas"]["Vote"][];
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
            id: number;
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
            last_job?: number;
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
            open_jobs?: number[];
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
        ScheduleDefinition: {
            /** @description Makes the schedule local: this agent keeps it on its disk, executes the ticks with or without a connection, and reports them afterwards. It can't be changed. */
            agent?: string;
            /** @description What becomes of ticks that could not fire in their time. A policy alone may be given as text. */
            catch_up?: components["schemas"]["CatchUpConfig"];
            /** @description For people. */
            description?: string;
            /**
             * Format: date-time
             * @description Nothing is planned at this time or later.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: string;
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
            jitter?: string;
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
            start?: string;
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
        ScheduleList: {
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
            schedules: components["schemas"]["Schedule"][];
        };
        SchedulePreview: {
            /** @description In order. Fewer than were asked for means that there are no more. */
            next: components["schemas"]["PlannedTime"][];
            /** @description The expressions with numbers for names, and in place of H what it stands for. */
            plain: string[];
            /** @description When it would fire, in plain words. */
            summary: string;
            /** @description What you should know before you rely on it. */
            warnings: string[];
        };
        SchedulePreviewRequest: {
            /** @description Makes the schedule local: this agent keeps it on its disk, executes the ticks with or without a connection, and reports them afterwards. It can't be changed. */
            agent?: string;
            /** @description What becomes of ticks that could not fire in their time. A policy alone may be given as text. */
            catch_up?: components["schemas"]["CatchUpConfig"];
            /** @description For people. */
            description?: string;
            /**
             * Format: date-time
             * @description Nothing is planned at this time or later.
             * @example 2027-01-31T08:00:00.000Z
             */
            end?: string;
            /**
             * @description Dates and weekly windows to leave out.
             * @example [
             *       "12-24..12-26"
             *     ]
             */
            exclude?: string[];
            /** @description When it fires: cron with 5 or 6 fields, @daily and the like, @every 90s, @at 2027-01-31T08:00:00Z. A moment that several name counts once. */
            expressions: string | string[];
            /**
             * Format: date-time
             * @description Begin at this time instead of now.
             * @example 2027-01-31T08:00:00.000Z
             */
            from?: string;
            /** @description The input of these runs. */
            input?: unknown;
            /**
             * @description Each tick fires later by something below this that is always the same for the same tick; at most 24h.
             * @example 1h30m
             */
            jitter?: string;
            /**
             * Format: int64
             * @description How many planned times at most. 10 by default.
             */
            n?: number;
            /** @description What it will be called: hashed expressions and jitter depend on it. */
            name?: string;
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
            start?: string;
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
            delay?: string;
            /**
             * @description The job ends as expired when it was not started within this time after its tick.
             * @example 1h30m
             */
            expires_in?: string;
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
            lease?: string;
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
            payload_bytes?: string;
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
            retention?: string;
            /** @description The delays between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /** @description Words to find the job by. */
            tags?: string[];
            /**
             * @description Bounds one attempt; without it there is no limit.
             * @example 1h30m
             */
            timeout?: string;
            /** @description W3C trace context. */
            traceparent?: string;
            /**
             * @description Selects the handler.
             * @example email.send
             */
            type: string;
            /** @description Keeps the job from being there twice: a tick is skipped while the same one is there, whoever has made it. */
            unique?: components["schemas"]["UniquePolicy"];
        };
        Server: {
            /** @description Where the other nodes reach it. */
            address: string;
            /** @description The node's id, the same for ever. */
            id: string;
            /** @description Whether it counts for majorities; not before it has caught up. */
            voter: boolean;
        };
        Setting: {
            default: string;
            description: string;
            name: string;
            /** @description What it may be. */
            range: string;
            /** @description Somebody has set it; otherwise the default counts, and a later version may bring another. */
            set: boolean;
            /**
             * @description What the value is.
             * @enum {string}
             */
            unit: "duration" | "size" | "count";
            /** @description What is in force: a duration such as 1d or 15s, a size such as 64MiB, a number, or off. */
            value: string;
        };
        Settings: {
            /**
             * Format: int64
             * @description Grows with each change; 0 when nothing was ever set. The ETag begins with it.
             */
            revision: number;
            /** @description All settings, by name. */
            settings: components["schemas"]["Setting"][];
            /**
             * Format: date-time
             * @description When something was set or reset last.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at?: string;
            /** @description The name of the token with which that was done; absent when there was none. */
            updated_by?: string;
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
        SnapshotProgress: {
            /**
             * Format: int64
             * @description How much has arrived.
             */
            bytes: number;
            /**
             * Format: int64
             * @description How much there is.
             */
            size: number;
        };
        SnapshotResult: {
            /**
             * Format: int64
             * @description The log up to this index is in the database, on disk.
             */
            index: number;
        };
        Spec: {
            /**
             * Format: int64
             * @description The batch that counts the job, which must be open.
             */
            batch?: number;
            /** @description Makes one job of many submissions, with the list of their payloads; everything else is that of the first. */
            collect?: components["schemas"]["CollectPolicy"];
            /** @description Limits on how much runs at once of what names the same key. */
            concurrency?: components["schemas"]["Concurrency"][];
            /** @description Ties together what belongs together. */
            correlation_id?: string;
            /** @description Delays the job until nothing has been submitted with its key for a while. The last submission is the one that runs. */
            debounce?: components["schemas"]["DebouncePolicy"];
            /** @description Has the job wait for the end of others. A list of ids is enough. */
            depends_on?: components["schemas"]["Dependencies"];
            /**
             * Format: date-time
             * @description The job would end as expired when it was not started by then.
             * @example 2027-01-31T08:00:00.000Z
             */
            expires_at?: string;
            /** @description The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has. */
            fairness_key?: string;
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
            /** @description Any JSON value, up to 1 MiB and 64 levels deep. The handler gets it as it was sent. */
            payload?: unknown;
            /** @description Raw bytes in base64, instead of payload. */
            payload_bytes?: string;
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
            /** @description W3C trace context; the header of this name is taken when the field is absent. */
            traceparent?: string;
            /** @description Selects the handler. */
            type: string;
            /** @description Keeps the job from being there twice. true is enough for one with the same payload that has not ended. */
            unique?: components["schemas"]["UniquePolicy"];
        };
        StartRunResult: {
            /** @description It was there before: the idempotency key stands for it. */
            existing?: boolean;
            /**
             * Format: int64
             * @description The run that was recorded.
             */
            id?: number;
            /** @description Why there is none. */
            problem?: components["schemas"]["Problem"];
        };
        StartRunsResult: {
            /** @description In the order of the request. */
            runs: components["schemas"]["StartRunResult"][];
        };
        Stats: {
            /**
             * Format: int64
             * @description How many jobs have completed in a minute that ended up to ten seconds ago.
             */
            completed_last_minute: number;
            /** @description How many jobs there are in each state; states without any are left out. */
            counts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description How many attempts have failed or timed out in that minute.
             */
            failed_last_minute: number;
            /**
             * Format: int64
             * @description How many types are left out.
             */
            more_types?: number;
            /**
             * Format: date-time
             * @description Since when the pending job waits that has waited longest; absent when none waits, and in long lists.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldest_waiting_at?: string;
            /**
             * Format: int64
             * @description How many queues there are.
             */
            queues: number;
            /** @description By type, those first of which most are waiting or running; 100 at most. */
            types: components["schemas"]["TypeStats"][];
            /**
             * Format: int64
             * @description How many jobs are in counts and in no type: those from before types were counted, and those of types beyond the 20,000th.
             */
            uncounted?: number;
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
            id?: number;
            /** @description What sort of resource it is. */
            kind: string;
            /** @description What it is called; absent for what has an id. */
            name?: string;
            /** @description Where it is; absent for what belongs to the whole cluster. */
            namespace?: string;
        };
        Submission: {
            /**
             * Format: int64
             * @description The batch that counts the job, which must be open.
             */
            batch?: number;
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
            delay?: string;
            /** @description Has the job wait for the end of others. A list of ids is enough. */
            depends_on?: components["schemas"]["Dependencies"];
            /**
             * @description The job ends as expired when it was not started within this time.
             * @example 1h30m
             */
            expires_in?: string;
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
            lease?: string;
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
            payload_bytes?: string;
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
            retention?: string;
            /** @description The delays between attempts. */
            retry?: components["schemas"]["RetryPolicy"];
            /**
             * Format: date-time
             * @description When the job may first run.
             * @example 2027-01-31T08:00:00.000Z
             */
            run_at?: string;
            /**
             * Format: date-time
             * @description The job ends as expired when it was not started by then, instead of expires_in.
             * @example 2027-01-31T08:00:00.000Z
             */
            start_by?: string;
            /** @description Words to find the job by. */
            tags?: string[];
            /**
             * @description Bounds one attempt; without it there is no limit.
             * @example 1h30m
             */
            timeout?: string;
            /** @description W3C trace context; the header of this name is taken when the field is absent. */
            traceparent?: string;
            /**
             * @description Selects the handler.
             * @example email.send
             */
            type: string;
            /** @description Keeps the job from being there twice. true is enough for one with the same payload that has not ended. */
            unique?: components["schemas"]["UniquePolicy"];
        };
        SubmissionDryRun: {
            /** @description Who would get it. */
            agent?: string;
            /**
             * Format: int64
             * @description The job that is there.
             */
            job?: number;
            /**
             * @description How the submission would become a part of that; absent when its idempotency key was used before.
             * @enum {string}
             */
            joined?: "returned" | "replaced" | "debounced" | "collected";
            /** @description What can be done, a sentence each; empty when there is nothing to do. */
            next: string[];
            /**
             * @description It would begin at once; wait; be answered with a job that is there, and make none; fail at once, because a job that it depends on has failed; or be refused.
             * @enum {string}
             */
            outcome: "starts" | "waits" | "joins" | "fails" | "refused";
            /** @description What POST /v1/jobs would answer with instead of a job. */
            problem?: components["schemas"]["Problem"];
            /** @description Why that is so, a sentence each. */
            reasons: string[];
            /** @description Nothing would happen to the job until somebody acts, or an agent comes. */
            stuck: boolean;
            /** @description What would be recorded but for the payload, with what the job's type adds to it. */
            submission?: components["schemas"]["Spec"];
        };
        SystemLimit: {
            /** @description What it means. */
            description: string;
            /** @description What is bounded. */
            name: string;
            /**
             * @description What the value counts.
             * @enum {string}
             */
            unit: "duration" | "size" | "count";
            /**
             * Format: int64
             * @description A number of the unit: bytes, milliseconds, or what the description says.
             */
            value: number;
        };
        SystemLimits: {
            /** @description By name. */
            limits: components["schemas"]["SystemLimit"][];
        };
        Template: {
            /**
             * Format: int64
             * @description The batch that counts the job, which must be open.
             */
            batch?: number;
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
            payload_bytes?: string;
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
        TenantStatus: {
            /** @description There are more of these than that. */
            more?: boolean;
            /**
             * Format: int64
             * @description How many of its jobs agents have.
             */
            running: number;
            /** @description The fairness key; empty for all jobs without one. */
            tenant: string;
            /**
             * Format: int64
             * @description How many others are ready.
             */
            waiting: number;
            /**
             * Format: int64
             * @description How many turns it has where others have one.
             */
            weight: number;
        };
        TenantUsage: {
            /**
             * Format: int64
             * @description How many of its jobs agents have.
             */
            jobs: number;
            /** @description Where it takes turns. */
            queue: string;
            /**
             * Format: int64
             * @description How many turns it has where others have one.
             */
            weight: number;
        };
        Tick: {
            /**
             * @description What became of them: fired in time; caught_up, which is fired late; missed, too late for the catch-up policy; skipped or queued by the overlap policy (when a queued one fires, a second entry says so); paused; changed, due when the schedule got other times; manual and backfilled, made by hand.
             * @enum {string}
             */
            action: "fired" | "caught_up" | "missed" | "skipped" | "queued" | "paused" | "changed" | "manual" | "backfilled" | "unknown";
            /**
             * Format: date-time
             * @description When it was recorded.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description Nobody counted further. */
            at_least?: boolean;
            /**
             * Format: int64
             * @description How many planned times the entry is about.
             */
            count: number;
            /**
             * Format: int64
             * @description The job that was made; of several that were backfilled, the first one.
             */
            job?: number;
            /**
             * @description How long after its planned time the tick made its job; jitter counts.
             * @example 1h30m
             */
            late?: string;
            /**
             * Format: date-time
             * @description The planned time, the first one of several.
             * @example 2027-01-31T08:00:00.000Z
             */
            planned_at: string;
            /** @description Why, in a sentence. */
            reason?: string;
            /**
             * Format: int64
             * @description The run that was begun, of a schedule that names a workflow.
             */
            run?: number;
            /**
             * Format: int64
             * @description Numbers the entries of one schedule.
             */
            seq: number;
            /**
             * Format: date-time
             * @description The last one of several in a row.
             * @example 2027-01-31T08:00:00.000Z
             */
            through?: string;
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
        TickList: {
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
            ticks: components["schemas"]["Tick"][];
        };
        TransferRequest: {
            /**
             * @description The id of the server that shall lead; without it, the one that is nearest to the leader's state.
             * @example n-k3xq7w2abc
             */
            to?: string;
        };
        TransferResult: {
            /** @description The id of the server that leads now. */
            leader: string;
        };
        Twin: {
            /** @description The agent's id. */
            agent: string;
            /** @description What the agent should be. */
            desired: components["schemas"]["TwinState"];
            /** @description What of the desired state the agent has not reported so, as a merge patch on what it reports; absent when that is nothing. */
            difference?: unknown;
            /** @description Why the agent could not be as that version asks for; absent when it could. */
            error?: string;
            /** @description That of the agent; absent for the default one. */
            namespace?: string;
            /** @description What it says it is. */
            reported: components["schemas"]["TwinState"];
            /**
             * Format: int64
             * @description The version of the desired state that the agent had when it reported last.
             */
            seen?: number;
        };
        TwinList: {
            /** @description There is more: give it as cursor. */
            next_cursor?: string;
            twins: components["schemas"]["TwinSummary"][];
        };
        TwinState: {
            /** @description A JSON object. */
            state?: unknown;
            /**
             * Format: date-time
             * @description When it was changed last.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at?: string;
            /** @description The name of the token with which that was done; absent for the agent itself. */
            updated_by?: string;
            /**
             * Format: int64
             * @description Grows with each change, and is never used twice: for If-Match. Absent when there is no such state.
             */
            version?: number;
        };
        TwinSummary: {
            /** @description The agent's id. */
            agent: string;
            /**
             * Format: date-time
             * @description When one of the two was changed last.
             * @example 2027-01-31T08:00:00.000Z
             */
            changed: string;
            /**
             * Format: int64
             * @description The version of the desired state; absent when there is none.
             */
            desired?: number;
            /** @description The agent has not reported all of the desired state. */
            differs: boolean;
            /** @description Why the agent could not be as desired. */
            error?: string;
            /**
             * Format: int64
             * @description The version of the reported state; absent when there is none.
             */
            reported?: number;
            /**
             * Format: int64
             * @description The version of the desired state that the agent had when it reported last.
             */
            seen?: number;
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
            placement?: string;
            /** Format: int64 */
            priority?: number;
            queue?: string;
            rate?: components["schemas"]["Rate"][];
            requires?: string;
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
             * @description How many jobs have completed in a minute that ended up to ten seconds ago.
             */
            completed_last_minute: number;
            /** @description How many jobs there are in each state; states without any are left out. */
            counts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description How many attempts have failed or timed out in that minute.
             */
            failed_last_minute: number;
            /**
             * Format: date-time
             * @description Since when the pending job waits that has waited longest; absent when none waits, and in long lists.
             * @example 2027-01-31T08:00:00.000Z
             */
            oldest_waiting_at?: string;
            type: string;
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
        Verification: {
            /** @description Rows that are intact but break a rule. They do not affect equal, backups or restores. Absent if there are none. */
            anomalies?: components["schemas"]["AnomalyReport"];
            /** @description Every server that answered has the same rows. */
            equal: boolean;
            /** @description How the rows of a server contradict each other, by id. It has no hash then, and equal is false. */
            faults?: {
                [key: string]: string;
            };
            /** @description What each server has, by id. */
            hashes: {
                [key: string]: string;
            };
            /**
             * Format: int64
             * @description The place in the log at which all were compared.
             */
            index: number;
            /** @description The servers that did not answer. */
            missing?: string[];
            /** @description The nodes that differ from a majority of the voters. Each quarantines its database and fetches the state from the leader. */
            resyncing?: string[];
        };
        Vote: {
            /** @description Yes or no. */
            approve: boolean;
            /**
             * Format: date-time
             * @description When.
             * @example 2027-01-31T08:00:00.000Z
             */
            at: string;
            /** @description The name of the token with which it was given. */
            by?: string;
            /** @description What was filled in. */
            form?: unknown;
            /** @description Why. */
            reason?: string;
        };
        VoteRequest: {
            /** @description What the step asks for. */
            form?: unknown;
            /** @description Why. */
            reason?: string;
        };
        WebhookResult: {
            /** @description It had begun already: the delivery was repeated. */
            existing?: boolean;
            /**
             * Format: int64
             * @description The run.
             */
            run: number;
        };
        Workflow: {
            /**
             * Format: date-time
             * @description When its first definition was set.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description For people. */
            description?: string;
            /** @description The JSON Schema of the input; absent when none is declared. */
            input?: {
                [key: string]: unknown;
            };
            /** @description Runs name it. */
            name: string;
            /** @description Where it is, and its runs with it; absent for the default one. */
            namespace?: string;
            /**
             * Format: int64
             * @description Changes with every new definition. The ETag begins with it.
             */
            revision: number;
            /** @description How many runs it has in each state; states without any are left out. */
            runs: {
                [key: string]: number;
            };
            /** @description The definition as it was given; lists leave it out. */
            source?: string;
            /** @description The graph of its steps; lists leave it out. */
            steps?: components["schemas"]["WorkflowStep"][];
            trigger_error?: string;
            /**
             * Format: date-time
             * @example 2027-01-31T08:00:00.000Z
             */
            trigger_error_at?: string;
            /** @description Whether something begins runs of it by itself. */
            triggered?: boolean;
            /**
             * Format: date-time
             * @description When the newest one was.
             * @example 2027-01-31T08:00:00.000Z
             */
            updated_at: string;
            /** @description The name of the token with which that was done; absent when there was none. */
            updated_by?: string;
            /**
             * Format: int64
             * @description Of the newest definition, which is the one that runs.
             */
            version: number;
        };
        WorkflowCheck: {
            /** @description The JSON Schema of the input; absent when none is declared. */
            input?: {
                [key: string]: unknown;
            };
            /** @description Which steps a run would do, if it is valid and the parameter input was given. */
            plan?: components["schemas"]["PlannedStep"][];
            /** @description What is wrong with it, and where. */
            problems: components["schemas"]["WorkflowProblem"][];
            /** @description The graph of its steps, if it is valid. */
            steps?: components["schemas"]["WorkflowStep"][];
            /** @description Whether it can be set. */
            valid: boolean;
        };
        WorkflowDiff: {
            /** @description The lines that differ, as diff -u writes them; empty when none do. */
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
            /** @description Where the next page begins; absent on the last one. */
            next_cursor?: string;
            workflows: components["schemas"]["Workflow"][];
        };
        WorkflowPlan: {
            /** @description The input with its defaults; absent when there is none. */
            input?: {
                [key: string]: unknown;
            };
            /** @description All steps, in the order of the definition. */
            steps: components["schemas"]["PlannedStep"][];
            /**
             * Format: int64
             * @description That of the definition.
             */
            version: number;
        };
        WorkflowProblem: {
            /**
             * Format: int64
             * @description From 1, in characters.
             */
            column: number;
            /**
             * Format: int64
             * @description Where it is, from 1.
             */
            line: number;
            /** @description What is wrong there. */
            message: string;
            /** @description The place in the definition. */
            path?: string;
        };
        WorkflowStep: {
            /** @description What it asks people for. */
            approval?: components["schemas"]["Approval"];
            /** @description Which part of that. */
            branch?: string;
            /** @description It is done for many items. */
            each?: boolean;
            /** @description It is done last, whatever became of the run. */
            finally?: boolean;
            /** @description Names the step. */
            id: string;
            /** @description What sort of step it is. */
            kind: string;
            /** @description What it does: the type of the job, the workflow, the signal. */
            name?: string;
            /** @description The steps for which it waits. */
            needs?: string[];
            /** @description The signal for which it waits. */
            signal?: string;
            /** @description It can be undone. */
            undo?: boolean;
            /** @description The step that it is a part of. */
            within?: string;
        };
        WorkflowVersion: {
            /**
             * Format: date-time
             * @description When it was set.
             * @example 2027-01-31T08:00:00.000Z
             */
            created_at: string;
            /** @description The name of the token with which that was done; absent when there was none. */
            created_by?: string;
            /** @description That of the workflow. */
            name: string;
            /** @description Where it is; absent for the default one. */
            namespace?: string;
            /**
             * Format: int64
             * @description Counts from 1, and skips ahead after a restore or recovery.
             */
            version: number;
        };
        WorkflowVersions: {
            /** @description Newest first. */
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

/** The submission fields that can be reused for more than one job. */
export const templateFields: string[];
