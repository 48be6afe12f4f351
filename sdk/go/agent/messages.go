package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxInboxBytes limits the total size of the messages that are queued for the OnMessage callback.
const maxInboxBytes = 4 << 20

// ErrNotConnected is returned by [Agent.Publish] when the agent is not connected to a node.
var ErrNotConnected = errors.New("agent: not connected")

// ErrQueueFull is returned by [Agent.Publish] when messages are published faster than the connection
// can send them. The message was not sent. Drop it, or publish it again later.
var ErrQueueFull = errors.New("agent: too many published messages are waiting to be sent")

// Message is a one-way message sent to the agent. See [Agent.OnMessage].
type Message struct {
	// Topic is an optional name that classifies the message.
	Topic string
	// Data holds a JSON body and Bytes holds a binary body. At most one is set.
	Data  job.JSON
	Bytes []byte
}

// OnMessage registers a callback for one-way messages sent to the agent. The callback receives one
// message at a time, in order. Its context is cancelled when Run returns.
//
// Delivery is best effort, and the sender receives no response. Use a job for work that must be
// done, or a call if you need a reply. If more than 4 MiB of messages are queued, the oldest are
// dropped and a warning is logged. If the callback panics, the agent logs the panic and continues
// with the next message.
//
// OnMessage panics if it is called after Run or Close.
func (a *Agent) OnMessage(do func(ctx context.Context, m Message)) {
	a.setUp("OnMessage", func() { a.onMessage = do })
}

// Publish sends a one-way message to the clients that are currently listening to the agent. The
// topic may be empty. The "part" parameter is the message body, which is encoded as in
// [RawJob.Send] and can be at most 1 MiB.
//
// Publish does not block. Messages are not stored, so they are lost if no client is listening.
// They are sent in order, but with a lower priority than the agent's other traffic.
//
// If the agent is disconnected or has stopped, Publish returns [ErrNotConnected]. If the unsent
// messages would exceed 4 MiB, including a few hundred bytes of overhead each, it returns
// [ErrQueueFull]. It also returns an error if the topic is invalid or the body cannot be encoded.
func (a *Agent) Publish(topic string, part any) error {
	var encoded wire.Result
	if err := encodeResult(&encoded, part); err != nil {
		return err
	}
	if detail := job.ValidateName(topic); topic != "" && detail != "" {
		return fmt.Errorf("agent: the topic %q %s", topic, detail)
	}

	return a.executor.sendQueue.queuePublished(wire.Message{AgentMessage: &wire.AgentMessage{
		Topic: topic,
		Data:  encoded.Result,
		Bytes: bytes.Clone(encoded.ResultBytes),
	}})
}

// handleUserMessage queues a message for the OnMessage callback.
func (a *Agent) handleUserMessage(m *wire.AgentMessage) {
	if a.onMessage != nil {
		a.inbox.push(len(m.Data)+len(m.Bytes), func() {
			if a.runCtx.Err() == nil {
				a.onMessage(a.runCtx, Message{Topic: m.Topic, Data: m.Data, Bytes: m.Bytes})
			}
		})
	}
}
