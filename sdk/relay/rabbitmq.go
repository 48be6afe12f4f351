package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// batchLinger is how long Fetch waits for more deliveries after the first one.
const batchLinger = 10 * time.Millisecond

const (
	consumerTag        = "orrery-relay"
	rabbitCloseTimeout = 5 * time.Second
)

// rabbitSource consumes a queue with manual acknowledgments.
type rabbitSource struct {
	cfg        *config
	origin     string
	conn       *amqp.Connection
	channel    *amqp.Channel // nil until the source has subscribed
	deliveries <-chan amqp.Delivery
	publisher  rabbitPublisher
	// held lists the unacknowledged messages that could not be moved. Fetch returns them again after
	// retryAt. They count toward the prefetch limit, so they fit in one batch with any new deliveries.
	held    []*message
	retryAt time.Time
}

func rabbitConnector(cfg *config) (connector, error) {
	_, tlsConfig, err := cfg.endpoint.parse("amqp")
	if err != nil {
		return nil, err
	}
	uri, err := amqp.ParseURI(cfg.endpoint.url)
	if err != nil {
		return nil, errInvalidURL
	}

	dial := func() (*amqp.Connection, error) { return amqp.DialTLS(cfg.endpoint.url, tlsConfig.Clone()) }
	return func(ctx context.Context) (source, error) {
		conn, err := dial()
		if err != nil {
			return nil, err
		}

		s := &rabbitSource{cfg: cfg, conn: conn, origin: fmt.Sprintf("rabbitmq %+q %+q", uri.Vhost, cfg.name)}
		s.publisher = rabbitPublisher{cfg: cfg, dial: dial}
		if err := s.subscribe(ctx); err != nil {
			s.Close()
			return nil, err
		}
		return s, nil
	}, nil
}

func (s *rabbitSource) subscribe(ctx context.Context) error {
	stop := closeRabbitWhenDone(ctx, s.conn)
	defer stop()
	if err := s.publisher.connect(ctx); err != nil {
		return err
	}

	channel, err := s.conn.Channel()
	if err != nil {
		return err
	}
	if err := channel.Qos(s.cfg.batchSize, 0, false); err != nil { // limits the number of unacknowledged deliveries
		return err
	}
	// The flags autoAck, exclusive, noLocal and noWait are all off.
	s.deliveries, err = channel.Consume(s.cfg.name, consumerTag, false, false, false, false, nil)
	s.channel = channel
	return err
}

func (s *rabbitSource) Fetch(context.Context) ([]*message, error) {
	batch, err := s.receive()
	if err == nil && time.Now().After(s.retryAt) {
		batch = append(s.held, batch...)
		s.held = nil
	}
	return batch, err
}

// receive waits up to fetchWait for a delivery, and then collects more for batchLinger or until the batch is full.
func (s *rabbitSource) receive() (batch []*message, _ error) {
	timer := time.NewTimer(fetchWait)
	defer timer.Stop()

	for len(batch) < s.cfg.batchSize {
		select {
		case delivery, open := <-s.deliveries:
			if !open {
				return nil, errors.New("the connection was closed or the queue was deleted")
			}
			if len(batch) == 0 {
				timer.Reset(batchLinger)
			}
			batch = append(batch, &message{
				id:      delivery.MessageId,
				origin:  s.origin,
				body:    delivery.Body,
				receipt: &delivery,
			})
		case <-timer.C:
			return batch, nil
		}
	}
	return batch, nil
}

// Settle acknowledges accepted messages, moves rejected ones to their own queue, and moves pending ones
// to the back of the queue. To move a message, it publishes a copy and then acknowledges the original.
// Requeuing a pending message instead would block the messages behind it, and a quorum queue would drop
// it at its delivery limit.
func (s *rabbitSource) Settle(ctx context.Context, batch []*message) error {
	// Acknowledge first, because publishing blocks while the broker is low on memory.
	if err := acknowledge(withOutcome(batch, accepted)); err != nil {
		return err
	}

	postponed, postponeErr := s.publisher.publish(ctx, withOutcome(batch, pending), s.cfg.name)
	setAside, setAsideErr := s.publisher.publish(ctx, withOutcome(batch, rejected), s.cfg.rejected)
	moved := slices.Concat(postponed, setAside)
	if err := acknowledge(moved); err != nil {
		return err
	}
	if postponeErr == nil && setAsideErr == nil {
		return nil
	}

	s.keepUnmoved(batch, moved)
	return postponedError{errors.Join(postponeErr, setAsideErr)}
}

// keepUnmoved keeps the messages that Settle could not move, so that a later Fetch returns them again.
func (s *rabbitSource) keepUnmoved(batch, moved []*message) {
	if len(s.held) == 0 {
		s.retryAt = time.Now().Add(maxBackoff)
	}
	for _, m := range batch {
		if m.outcome != accepted && !slices.Contains(moved, m) {
			m.outcome = pending
			s.held = append(s.held, m)
		}
	}
}

func acknowledge(batch []*message) error {
	for _, m := range batch {
		if err := m.receipt.(*amqp.Delivery).Ack(false); err != nil {
			return err
		}
	}
	return nil
}

// Close first cancels the consumer and waits for the reply. If the connection closed at once, a quorum
// queue could miss the last acknowledgments, and deliver those messages again.
func (s *rabbitSource) Close() {
	if s.channel != nil {
		ctx, cancel := context.WithTimeout(context.Background(), rabbitCloseTimeout)
		defer cancel()
		defer closeRabbitWhenDone(ctx, s.conn)()
		_ = s.channel.Cancel(consumerTag, false)
	}

	closeRabbit(s.conn)
	s.publisher.close()
}

func closeRabbit(conn *amqp.Connection) { _ = conn.CloseDeadline(time.Now().Add(rabbitCloseTimeout)) }

// closeRabbitWhenDone closes conn when ctx is done, which is the only way to interrupt the library's calls.
func closeRabbitWhenDone(ctx context.Context, conn *amqp.Connection) (stop func() bool) {
	return context.AfterFunc(ctx, func() { closeRabbit(conn) })
}
