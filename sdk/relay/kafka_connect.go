package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func kafkaConnector(cfg *config) (connector, error) {
	u, tlsConfig, err := cfg.endpoint.parse("kafka")
	if err != nil {
		return nil, err
	}
	connection, err := kafkaURLOptions(u)
	if err != nil {
		return nil, err
	}
	connection = append(connection, kgo.DialTLSConfig(tlsConfig), kgo.ClientID("orrery-relay"))

	options := append(slices.Clone(connection),
		kgo.ConsumeTopics(cfg.name),
		kgo.ConsumerGroup(cfg.group),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(fetchWait),
		// The relay commits past transaction markers. Otherwise a deleted marker would look like a lost record.
		kgo.KeepControlRecords(),
		kgo.MetadataMaxAge(30*time.Second), // limits how long an added partition stays unread
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(cfg.claimTimeout),
		kgo.HeartbeatInterval(cfg.claimTimeout/10),
		// The relay retries failed writes itself. The client's retries would hide the cause behind a timeout.
		kgo.DisableIdempotentWrite(),
		kgo.RecordRetries(0),
	)
	if err := kgo.ValidateOpts(options...); err != nil {
		return nil, fmt.Errorf("configure the Kafka client: %w", err)
	}

	return func(ctx context.Context) (_ source, err error) {
		if err := checkBeforeJoining(ctx, cfg, connection); err != nil {
			return nil, err
		}

		s := &kafkaSource{cfg: cfg}
		callbacks := []kgo.Opt{
			kgo.AdjustFetchOffsetsFn(s.onAssigned),
			kgo.OnPartitionsRevoked(s.onRevoked),
			kgo.OnPartitionsLost(s.onRevoked),
		}
		s.client, err = kgo.NewClient(slices.Concat(options, callbacks)...)
		return s, err
	}, nil
}

// checkBeforeJoining uses a client outside the group, so that a failed check does not rebalance the other relays.
func checkBeforeJoining(ctx context.Context, cfg *config, connection []kgo.Opt) error {
	client, err := kgo.NewClient(connection...)
	if err != nil {
		return err
	}
	defer client.Close()

	s := &kafkaSource{cfg: cfg, client: client}
	if err := s.checkTopics(ctx); err != nil || cfg.fromBeginning {
		return err
	}
	return s.checkStart(ctx)
}

func kafkaURLOptions(u *url.URL) ([]kgo.Opt, error) {
	query := u.Query()
	for name := range query {
		if name != "broker" && name != "sasl" {
			return nil, fmt.Errorf("--url has the unknown parameter %q; use broker or sasl", name)
		}
	}

	options := []kgo.Opt{kgo.SeedBrokers(append(query["broker"], u.Host)...)}
	if u.User == nil && !query.Has("sasl") {
		return options, nil
	}

	user := u.User.Username()
	password, _ := u.User.Password()
	switch query.Get("sasl") {
	case "plain":
		return append(options, kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism())), nil
	case "scram-sha-256":
		return append(options, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())), nil
	case "scram-sha-512":
		return append(options, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())), nil
	}
	return nil, errors.New("a --url with credentials needs ?sasl=plain, ?sasl=scram-sha-256 or ?sasl=scram-sha-512")
}

// checkTopics checks that the topic exists, and creates the topic for rejected records if necessary.
func (s *kafkaSource) checkTopics(ctx context.Context) error {
	admin := kadm.NewClient(s.client)
	topics, err := admin.ListTopics(ctx, s.cfg.name, s.cfg.rejected)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("the relay needs the Read permission for the topic %s and the Write permission for %s: %w",
			s.cfg.name, s.cfg.rejected, err)
	}
	if err != nil {
		return err
	}

	if err := topics[s.cfg.name].Err; err != nil {
		return fmt.Errorf("topic %s: %w", s.cfg.name, err)
	}
	if topics.Has(s.cfg.rejected) {
		return nil
	}

	const partitionCount, defaultReplication = 1, -1
	keepForever := map[string]*string{"retention.ms": new("-1"), "cleanup.policy": new("delete")}
	_, err = admin.CreateTopic(ctx, partitionCount, defaultReplication, keepForever, s.cfg.rejected)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("cannot create the topic %s for invalid messages; create it yourself, or choose another topic with --rejected: %w",
			s.cfg.rejected, err)
	}
	return nil
}
