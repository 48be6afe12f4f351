package main

import (
	"context"
	"fmt"
	"maps"

	amqp "github.com/rabbitmq/amqp091-go"
)

// maxPropertyBytes bounds a copy's header frame, apart from the original headers and the reason:
// six strings of up to 256 bytes each, and the fixed fields.
const maxPropertyBytes = 6*256 + 128

// rabbitPublisher copies messages to queues. It has its own connection, because the broker can block
// or close a connection that publishes. Losing the consumer's connection would requeue its messages,
// and a quorum queue drops a message that is requeued too often.
type rabbitPublisher struct {
	cfg     *config
	dial    func() (*amqp.Connection, error)
	conn    *amqp.Connection // nil while disconnected
	channel *amqp.Channel
	returns chan amqp.Return
}

// connect opens a connection unless one is open, and creates the queue for rejected messages.
func (p *rabbitPublisher) connect(ctx context.Context) error {
	if p.conn != nil && !p.channel.IsClosed() {
		return nil
	}

	p.close()
	conn, err := p.dial()
	if err != nil {
		return err
	}

	stop := closeRabbitWhenDone(ctx, conn)
	defer stop()
	if err := p.openChannel(conn); err != nil {
		closeRabbit(conn)
		return err
	}
	p.conn = conn
	return nil
}

// openChannel opens a channel on which the broker confirms each message, and ensures that the queue
// for rejected messages exists.
func (p *rabbitPublisher) openChannel(conn *amqp.Connection) (err error) {
	p.channel, err = conn.Channel()
	if err != nil {
		return err
	}

	// Declaring a queue fails if it exists with another type, so first check passively whether it exists.
	// If it does not, the broker closes the channel, and the declaration needs a new one.
	const durable = true // autoDelete, exclusive and noWait are off
	if _, err := p.channel.QueueDeclarePassive(p.cfg.rejected, durable, false, false, false, nil); err != nil {
		p.channel, err = conn.Channel()
		if err != nil {
			return err
		}
		if _, err := p.channel.QueueDeclare(p.cfg.rejected, durable, false, false, false, nil); err != nil {
			return err
		}
	}

	p.returns = p.channel.NotifyReturn(make(chan amqp.Return, p.cfg.batchSize))
	return p.channel.Confirm(false)
}

// publish copies the messages to a queue. It returns those that the broker stored, and an error if
// any are missing.
func (p *rabbitPublisher) publish(ctx context.Context, batch []*message, queue string) (stored []*message, _ error) {
	if len(batch) == 0 {
		return nil, nil
	}
	if err := p.connect(ctx); err != nil {
		return nil, fmt.Errorf("publish to %s: %w", queue, err)
	}
	stop := closeRabbitWhenDone(ctx, p.conn)
	defer stop()

	const mandatory, immediate = true, false
	var confirmations []*amqp.DeferredConfirmation
	for _, m := range batch {
		publishing := copyDelivery(m, p.conn.Config.FrameSize)
		confirmation, err := p.channel.PublishWithDeferredConfirmWithContext(ctx, "", queue, mandatory, immediate, publishing)
		if err != nil {
			break // reported below, because fewer messages are stored than the batch has
		}
		confirmations = append(confirmations, confirmation)
	}

	for i, confirmation := range confirmations {
		// A confirmation is not enough: the broker sends an unroutable message to p.returns and then confirms it.
		if ok, _ := confirmation.WaitContext(ctx); ok && len(p.returns) == 0 {
			stored = append(stored, batch[i])
		}
	}

	if len(stored) < len(batch) {
		p.close()
		return stored, fmt.Errorf("the broker did not store a message in %s; check that the queue exists and is not full, "+
			"that the user may write to amq.default, and that the broker has no memory or disk alarm", queue)
	}
	return stored, nil
}

func (p *rabbitPublisher) close() {
	if p.conn != nil {
		closeRabbit(p.conn)
		p.conn = nil
	}
}

// copyDelivery omits the properties that would make the broker reject, expire or reroute the copy.
// It also omits the original headers if they might not fit in frameSize bytes (0 means no limit),
// because the broker closes a connection that sends a larger frame.
func copyDelivery(m *message, frameSize int) amqp.Publishing {
	delivery := m.receipt.(*amqp.Delivery)
	headers := amqp.Table{}
	maps.Copy(headers, delivery.Headers)
	delete(headers, "CC")
	delete(headers, "x-delivery-count")
	if frameSize > 0 && fieldSize(headers)+len(m.reason)+maxPropertyBytes > frameSize {
		clear(headers)
	}
	if m.outcome == rejected {
		headers[reasonField] = m.reason
	}

	return amqp.Publishing{
		Body:            delivery.Body,
		Headers:         headers,
		DeliveryMode:    amqp.Persistent,
		MessageId:       delivery.MessageId,
		ContentType:     delivery.ContentType,
		ContentEncoding: delivery.ContentEncoding,
		CorrelationId:   delivery.CorrelationId,
		Timestamp:       delivery.Timestamp,
		Type:            delivery.Type,
		AppId:           delivery.AppId,
	}
}

// fieldSize returns an upper bound for the encoded size of an AMQP field value, in bytes.
func fieldSize(value any) int {
	size := 9 // a type tag, and a length or a number
	switch v := value.(type) {
	case string:
		size += len(v)
	case []byte:
		size += len(v)
	case []any:
		for _, item := range v {
			size += fieldSize(item)
		}
	case amqp.Table:
		for name, item := range v {
			size += 1 + len(name) + fieldSize(item)
		}
	}
	return size
}
