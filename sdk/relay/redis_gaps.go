package main

import (
	"context"
	"errors"
	"log/slog"

	"github.com/redis/go-redis/v9"
)

// reportTrimmedScript reports the entries that Redis has removed unread. It returns the report,
// or "", and the group's position. It is a script so that only one of several relays reports each loss.
//
// If no delivered entry remains, the group's entries-read counter must equal the number of removed
// entries. The counter is unknown in a new or rewound group, which therefore starts without a report.
var reportTrimmedScript = redis.NewScript(`
local key, name, rejected, reasonField = KEYS[1], unpack(ARGV)
redis.setresp(3)

local position, read
for _, group in ipairs(redis.call('XINFO', 'GROUPS', key)) do
	if group.map.name == name then position, read = group.map['last-delivered-id'], group.map['entries-read'] end
end
if not position then error('the consumer group ' .. name .. ' was deleted') end

local report = ''
if #redis.call('XRANGE', key, '-', position, 'COUNT', 1) == 0 then
	local stream = redis.call('XINFO', 'STREAM', key).map
	local removed = stream['entries-added'] - stream.length
	if read and read < removed then
		report = string.format("%d of the stream's entries were trimmed or deleted before the consumer group %s read them, " ..
			"so their jobs may not exist; add them again, and trim only acknowledged entries (the group was at %s)", removed - read, name, position)
		-- A failure must not block the stream. The relay also logs the report.
		redis.pcall('XADD', rejected, '*', reasonField, report)
	end
	read = removed
end

-- Redis 7.0 persists and replicates the counter only for SETID. A stale one would cause a false report.
redis.call('XGROUP', 'SETID', key, name, position, 'ENTRIESREAD', read or -1)
return {report, position}`)

// read returns up to count new messages without waiting, and the ID of the group's last delivered entry.
// The entries stay out of the script, where copying large ones would block Redis for seconds.
func (s *redisSource) read(ctx context.Context, count int) (batch []*message, position string, err error) {
	// XREADGROUP skips removed entries without an error, and can erase the evidence. A pipeline leaves
	// a producer almost no chance to trim between the commands. MULTI would fail if Redis is out of memory.
	pipe := s.client.Pipeline()
	keys := []string{s.cfg.name}
	args := []any{s.cfg.group, s.cfg.rejected, reasonField}
	before := reportTrimmedScript.Eval(ctx, pipe, keys, args...)
	unread := pipe.XReadGroup(ctx, &redis.XReadGroupArgs{
		Streams:  []string{s.cfg.name, ">"},
		Group:    s.cfg.group,
		Consumer: s.consumer,
		Count:    int64(count),
		Block:    -1, // do not wait
	})
	after := reportTrimmedScript.Eval(ctx, pipe, keys, args...) // persists the new counter
	if _, err := pipe.Exec(ctx); err != nil && !errors.Is(err, redis.Nil) {
		return nil, "", err
	}

	for _, script := range []*redis.Cmd{before, after} {
		reply, err := script.StringSlice()
		if err != nil {
			return nil, "", err
		}
		if report := reply[0]; report != "" {
			slog.Warn("entries lost", "reason", report)
		}
		position = reply[1]
	}

	for _, stream := range unread.Val() {
		for _, entry := range stream.Messages {
			batch = append(batch, s.toMessage(entry))
		}
	}
	return batch, position, nil
}
