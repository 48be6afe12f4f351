package main

import "context"

// system is a job system in a particular configuration. It has one row in the table.
type system struct {
	// name identifies the system in --only, and title is shown in the table.
	name, title string
	// nodes is the number of servers that store each job.
	nodes int
	// isOrrery is set for the configurations of Orrery.
	isOrrery bool
	// durability describes where a job is stored when the system acknowledges it, such as "on
	// disk".
	//
	// syncsBeforeAck is set if the system offers the same guarantee as Orrery: a majority of the
	// nodes sync each job to disk before the job is acknowledged.
	durability     string
	syncsBeforeAck bool
	// version returns the versions of the system's programs. If it fails, the system is skipped.
	version func(ctx context.Context, b *bench) (string, error)
	// start starts the servers and connects to them.
	start func(ctx context.Context, s *serverGroup) (queue, error)
}

// systems returns all systems, in table order.
func systems() []system {
	return []system{
		orrerySystem("orrery", "Orrery", 1, connectOrrery),
		orrerySystem("orrery-http", "Orrery, plain HTTP/1.1", 1, connectOrreryHTTP),
		riverSystem(),
		asynqSystem(),
		beanstalkdSystem(),
		natsSystem("nats-sync", "NATS JetStream, `sync_interval: always`", 1, "always"),
		natsSystem("nats", "NATS JetStream", 1, ""),
		orrerySystem("orrery3", "Orrery, three nodes", 3, connectOrrery),
		orrerySystem("orrery3-http", "Orrery, three nodes, plain HTTP/1.1", 3, connectOrreryHTTP),
		natsSystem("nats3-sync", "NATS JetStream, three nodes, `sync_interval: always`", 3, "always"),
		natsSystem("nats3", "NATS JetStream, three nodes", 3, ""),
	}
}

// queue is a client of a running system. It may also implement batcher, worker and rpcQueue.
type queue interface {
	// Submit submits one job with the standard payload and waits for the acknowledgment.
	Submit(ctx context.Context) error
	// Close closes the connections. It does not stop the servers.
	Close()
}

// batcher is a queue that accepts several jobs in one request.
type batcher interface {
	SubmitBatch(ctx context.Context, jobs int) error
}

// worker is a queue whose jobs can be executed by this process.
type worker interface {
	// RunWorkers executes no-op jobs in the given number of concurrent slots, and returns nil when ctx is
	// done. It calls the done function for each job whose completion the system has recorded.
	RunWorkers(ctx context.Context, slots int, done func()) error
}

// rpcQueue is a queue that also supports request-response calls, which are not stored.
type rpcQueue interface {
	// ServeCalls connects the given number of agents, which echo each request until ctx is done. It
	// calls the ready function once all of them are connected.
	ServeCalls(ctx context.Context, agents int, ready func()) error
	// Call calls the agent with the given zero-based index and waits for its reply.
	Call(ctx context.Context, agent int) error
}

// rpcAgentCount is the number of agents that serve calls.
const rpcAgentCount = 100

// callers is the number of concurrent single-job submitters. batchCallers is the number of
// concurrent submitters that send batches of batchSize jobs.
const (
	callers      = 64
	batchCallers = 4
	batchSize    = 500
)

// payload is the payload of every job: 200 bytes of JSON.
var payload = func() []byte {
	const size = 200
	b := append(make([]byte, 0, size), `{"data":"`...)
	for len(b) < size-2 {
		b = append(b, 'x')
	}
	return append(b, `"}`...)
}()
