package main

import "context"

// system is one line of the table: a job system with certain settings.
type system struct {
	// name is for --only, title for the table.
	name, title string
	// nodes is how many servers hold each job.
	nodes int
	// isOrrery is true of Orrery, which the others are compared with.
	isOrrery bool
	// durability says what is true of a job when it is acknowledged; synced that it is on
	// disk by then, on a majority of the nodes. Only such systems promise the same.
	durability     string
	syncsBeforeAck bool
	// version asks the programs that are used. The error says why the system is left out.
	version func(ctx context.Context, b *bench) (string, error)
	// start starts the servers and connects to them.
	start func(ctx context.Context, s *serverGroup) (queue, error)
}

// systems are all that can be measured, in the order of the table.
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

// queue is a running system as its callers see it. What else it can do it says by being
// a batcher or a worker.
type queue interface {
	// Submit returns when the system has acknowledged one job with the payload.
	Submit(ctx context.Context) error
	// Close ends the connections. The servers are ended by others.
	Close()
}

// batcher is a queue that takes several jobs in one request.
type batcher interface {
	SubmitBatch(ctx context.Context, jobs int) error
}

// worker is a queue whose jobs can be executed by this process.
type worker interface {
	// Work executes jobs that do nothing, up to slots at a time, until ctx ends, which is
	// no error. It calls done for each whose end the system has recorded.
	Work(ctx context.Context, slots int, done func()) error
}

// rpcQueue is a queue that also has connected programs answer at once, without a record.
type rpcQueue interface {
	// ServeCalls connects so many agents, which answer what they are asked with the same, until ctx ends.
	// ready is called when all are there.
	ServeCalls(ctx context.Context, agents int, ready func()) error
	// Call has the agent with a number, from 0, answer.
	Call(ctx context.Context, agent int) error
}

// rpcAgentCount is how many answer calls.
const rpcAgentCount = 100

// callers is how many submit at the same time, one job each; batchCallers how many with
// batches of batchSize.
const (
	callers      = 64
	batchCallers = 4
	batchSize    = 500
)

// payload is that of every job: 200 bytes of JSON.
var payload = func() []byte {
	const size = 200
	b := append(make([]byte, 0, size), `{"data":"`...)
	for len(b) < size-2 {
		b = append(b, 'x')
	}
	return append(b, `"}`...)
}()
