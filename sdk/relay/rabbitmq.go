package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// batchLinger is how long Fetch waits for more deliveries after the first one.
const batchLinger = 10 * time.Millisecond

// rabbitSource consumes a queue with manual acknowledgments.
type rabbitSource struct {
	cfg        *config
	origin     string
	conn       *amqp.Connection
	channel    *amqp.Channel
	deliveries <-chan amqp.Delivery
	returns    chan amqp.Return
}

func rabbitConnector(cfg *config) (connector, error) {
	_, secure, err := cfg.endpoint.parse("amqp")
	if err != nil {
		return nil, err
	}
	uri, err := amqp.ParseURI(cfg.endpoint.url)
	if err != nil {
		return nil, errInvalidURL
	}
	return func(ctx context.Context) (source, error) {
		conn, err := amqp.DialTLS(cfg.endpoint.url, secure.Clone())
		if err != nil {
			return nil, err
		}
		s := &rabbitSource{cfg: cfg, conn: conn, origin: fmt.Sprintf("rabbitmq %+q %+q", uri.Vhost, cfg.name)}
		defer context.AfterFunc(ctx, s.Close)() // the library's calls cannot be interrupted otherwise
		if err := s.subscribe(); err != nil {
			s.Close()
			return nil, err
		}
		return s, nil
	}, nil
}

func (s *rabbitSource) subscribe() (err error) {
	if s.channel, err = s.conn.Channel(); err != nil {
		return err
	}
	// Accept an existing queue of any type. A failed check closes the channel.
	if _, err := s.channel.QueueDeclarePassive(s.cfg.rejected, true, false, false, false, nil); err != nil {
		if s.channel, err = s.conn.Channel(); err != nil {
			return err
		}
		if _, err := s.channel.QueueDeclare(s.cfg.rejected, true, false, false, false, nil); err != nil {
			return err
		}
	}
	if err := errors.Join(s.channel.Confirm(false), s.channel.Qos(s.cfg.batchSize, 0, false)); err != nil {
		return err
	}
	s.returns = s.channel.NotifyReturn(make(chan amqp.Return, s.cfg.batchSize))
	s.deliveries, err = s.channel.Consume(s.cfg.name, "", false, false, false, false, nil)
	return err
}

func (s *rabbitSource) Fetch(context.Context) (batch []*message, _ error) {
	timer := time.NewTimer(fetchWait)
	defer timer.Stop()
	for len(batch) < s.cfg.batchSize {
		select {
		case d, open := <-s.deliveries:
			if !open {
				return nil, errors.New("the connection was closed or the queue was deleted")
			}
			if len(batch) == 0 {
				timer.Reset(batchLinger)
			}
			batch = append(batch, &message{id: d.MessageId, origin: s.origin, body: d.Body, receipt: &d})
		case <-timer.C:
			return batch, nil
		}
	}
	return batch, nil
}

// Settle moves pending messages to the back of the queue. Requeuing them would block the messages
// behind them, and a quorum queue would drop them at its delivery limit.
func (s *rabbitSource) Settle(ctx context.Context, batch []*message) error {
	defer context.AfterFunc(ctx, s.Close)()
	// Acknowledge first, because a broker that is low on memory blocks a connection that publishes.
	if err := acknowledge(withOutcome(batch, accepted)); err != nil {
		return err
	}
	if err := s.move(ctx, withOutcome(batch, pending), s.cfg.name); err != nil {
		return err
	}
	return s.move(ctx, withOutcome(batch, rejected), s.cfg.rejected)
}

// move publishes copies of the messages, waits for the broker to store them, and acknowledges the originals.
func (s *rabbitSource) move(ctx context.Context, batch []*message, queue string) error {
	var confirmations []*amqp.DeferredConfirmation
	for _, m := range batch {
		c, err := s.channel.PublishWithDeferredConfirmWithContext(ctx, "", queue, true, false, copyDelivery(m))
		if err != nil {
			return fmt.Errorf("publish to %s: %w", queue, err)
		}
		confirmations = append(confirmations, c)
	}
	for _, c := range confirmations {
		// The broker also confirms an unroutable message, but returns it first.
		if stored, err := c.WaitContext(ctx); err != nil || !stored || len(s.returns) > 0 {
			return fmt.Errorf("the broker did not store a message in %s; check that the queue exists and is not full, "+
				"and that the user may write to amq.default", queue)
		}
	}
	return acknowledge(batch)
}

func acknowledge(batch []*message) error {
	for _, m := range batch {
		if err := m.receipt.(*amqp.Delivery).Ack(false); err != nil {
			return err
		}
	}
	return nil
}

// copyDelivery omits the properties that would make the broker reject, expire or reroute the copy.
func copyDelivery(m *message) amqp.Publishing {
	d := m.receipt.(*amqp.Delivery)
	headers := amqp.Table{}
	maps.Copy(headers, d.Headers)
	delete(headers, "CC")
	delete(headers, "x-delivery-count")
	if m.outcome == rejected {
		headers[reasonField] = m.reason
	}
	return amqp.Publishing{
		Body: d.Body, Headers: headers, DeliveryMode: amqp.Persistent, MessageId: d.MessageId,
		ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, CorrelationId: d.CorrelationId,
		Timestamp: d.Timestamp, Type: d.Type, AppId: d.AppId,
	}
}

func (s *rabbitSource) Close() { _ = s.conn.CloseDeadline(time.Now().Add(5 * time.Second)) }
