package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
)

// redisSource reads a stream as a member of a consumer group.
type redisSource struct {
	cfg         *config
	client      *redis.Client
	consumer    string
	claimCursor string
}

func redisConnector(cfg *config) (connector, error) {
	u, tlsConfig, err := cfg.endpoint.parse("redis")
	if err != nil {
		return nil, err
	}
	options, err := redis.ParseURL(cfg.endpoint.url)
	if err != nil {
		return nil, errInvalidURL
	}

	if tlsConfig != nil {
		tlsConfig.ServerName = u.Hostname()
		options.TLSConfig = tlsConfig
	}
	// A large batch can exceed the default timeout on every attempt, and would never be delivered.
	options.ReadTimeout = cmp.Or(options.ReadTimeout, sourceTimeout)
	logging.Disable() // the relay logs the same errors

	return func(ctx context.Context) (source, error) {
		s := &redisSource{
			cfg:         cfg,
			client:      redis.NewClient(new(*options)),
			consumer:    "relay-" + rand.Text(),
			claimCursor: "0",
		}
		if err := s.ensureGroup(ctx); err != nil {
			s.Close()
			return nil, err
		}
		return s, nil
	}, nil
}

// ensureGroup creates the stream and the consumer group if they are missing. It checks first, because a
// server that is out of memory rejects XGROUP CREATE even for an existing group.
func (s *redisSource) ensureGroup(ctx context.Context) error {
	groups := s.client.XInfoGroups(ctx, s.cfg.name).Val() // after an error, the creation reports any real problem
	if slices.ContainsFunc(groups, func(g redis.XInfoGroup) bool { return g.Name == s.cfg.group }) {
		return nil
	}

	err := s.client.XGroupCreateMkStream(ctx, s.cfg.name, s.cfg.group, "0").Err()
	if redis.HasErrorPrefix(err, "BUSYGROUP") {
		return nil // another relay has just created it
	}
	return err
}

// identifyStream returns a random identity for the stream, because entry IDs repeat on other
// servers and in a recreated stream. The identity is stored as the name of a consumer, so that Redis
// replicates and deletes it together with the stream. The script also removes the consumers of
// relays that have been idle for an hour and have no pending entries.
var identifyStream = redis.NewScript(`
local identity
for _, consumer in ipairs(redis.call('XINFO', 'CONSUMERS', KEYS[1], ARGV[1])) do
	local name, pending, idle = consumer[2], consumer[4], consumer[6]
	if name:find('^identity%-') then
		identity = name
	elseif name:find('^relay%-') and pending == 0 and idle > 3600000 then
		redis.call('XGROUP', 'DELCONSUMER', KEYS[1], ARGV[1], name)
	end
end
if not identity then
	identity = 'identity-' .. ARGV[2]
	redis.call('XGROUP', 'CREATECONSUMER', KEYS[1], ARGV[1], identity)
end
return identity`)

func (s *redisSource) identity(ctx context.Context) (string, error) {
	return identifyStream.Run(ctx, s.client, []string{s.cfg.name}, s.cfg.group, rand.Text()).Text()
}

// Fetch returns the entries whose claim has expired, followed by new ones. If there are none, it waits
// for an entry to arrive and returns an empty batch, so that the next call reads that entry.
func (s *redisSource) Fetch(ctx context.Context) ([]*message, error) {
	batch, err := s.reclaim(ctx)
	if err != nil {
		return nil, err
	}

	unread, position, err := s.read(ctx, max(s.cfg.batchSize-len(batch), 1))
	if err != nil {
		return nil, err
	}
	batch = append(batch, unread...)

	// XREAD waits for an entry without moving the group, so the next read can still detect a gap.
	if len(batch) == 0 {
		err := s.client.XRead(ctx, &redis.XReadArgs{
			Streams: []string{s.cfg.name, position},
			Count:   1,
			Block:   fetchWait,
		}).Err()
		if err != nil && !errors.Is(err, redis.Nil) {
			return nil, err
		}
	}

	origin, err := s.identity(ctx)
	for _, m := range batch {
		m.origin = origin
	}
	return batch, err
}

// reclaim takes over entries that have been pending for the claim timeout. They fill at most half
// of a batch, so that postponed entries cannot starve new ones.
func (s *redisSource) reclaim(ctx context.Context) (batch []*message, err error) {
	entries, cursor, deleted, err := s.client.XAutoClaimWithDeleted(ctx, &redis.XAutoClaimArgs{
		Stream:   s.cfg.name,
		Group:    s.cfg.group,
		Consumer: s.consumer,
		MinIdle:  s.cfg.claimTimeout,
		Start:    s.claimCursor,
		Count:    int64(max(s.cfg.batchSize/2, 1)),
	}).Result()
	s.claimCursor = cursor

	for _, entry := range entries {
		batch = append(batch, s.toMessage(entry))
	}
	for _, id := range deleted {
		batch = append(batch, s.toMessage(redis.XMessage{ID: id}))
	}
	return batch, err
}

// toMessage converts an entry, and rejects it if it has no usable body. The entry may be a copy that a
// relay has set aside, so the fields that setAside adds are not part of the body.
func (s *redisSource) toMessage(entry redis.XMessage) *message {
	m := &message{id: entry.ID, receipt: entry.Values}
	m.copyOf, _ = entry.Values[copyOfField].(string)

	fields := maps.Clone(entry.Values)
	delete(fields, reasonField)
	delete(fields, originField)
	delete(fields, copyOfField)

	body, found := fields[s.cfg.field].(string)
	switch {
	case len(entry.Values) == 0:
		m.reject("the entry was trimmed or deleted before it was acknowledged, so its job may not exist")
	case len(fields) == 0:
		m.reject("the entry is a relay's report and contains no message")
	case s.cfg.field == "*":
		var err error
		m.body, err = json.Marshal(fields, json.Deterministic(true))
		if err != nil {
			m.reject("the entry's fields must be UTF-8 text: " + err.Error())
		}
	case found:
		m.body = []byte(body)
	default:
		m.reject(fmt.Sprintf("the entry has no field %q; add it, or select another field with --field", s.cfg.field))
	}
	return m
}

// Settle sets the rejected entries aside, and acknowledges them and the accepted ones. It leaves pending
// entries claimed until the claim timeout passes.
func (s *redisSource) Settle(ctx context.Context, batch []*message) error {
	var settledIDs []string
	var postponed error
	for _, m := range batch {
		if m.outcome == rejected {
			if err := s.setAside(ctx, m); err != nil {
				m.outcome = pending
				postponed = postponedError{fmt.Errorf("add an entry to %s: %w", s.cfg.rejected, err)}
			}
		}
		if m.outcome != pending {
			settledIDs = append(settledIDs, m.id)
		}
	}

	origin, err := s.identity(ctx)
	if err != nil {
		return err
	}
	// If the stream was recreated since Fetch, the IDs may now belong to other entries, which must not be acknowledged.
	wasRecreated := origin != batch[0].origin
	if wasRecreated || len(settledIDs) == 0 {
		return postponed
	}

	if err := s.client.XAck(ctx, s.cfg.name, s.cfg.group, settledIDs...).Err(); err != nil {
		return err
	}
	return postponed
}

// setAside copies an entry to the stream for rejected entries, and adds the reason.
func (s *redisSource) setAside(ctx context.Context, m *message) error {
	fields := map[string]any{}
	maps.Copy(fields, m.receipt.(map[string]any))
	fields[reasonField] = m.reason
	fields[originField] = m.id
	fields[copyOfField] = m.identity()
	return s.client.XAdd(ctx, &redis.XAddArgs{Stream: s.cfg.rejected, Values: fields}).Err()
}

func (s *redisSource) Close() { _ = s.client.Close() }
