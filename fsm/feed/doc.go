// Package feed stores the events that the state machine emits and delivers them to subscribers.
//
// An event's ID is its log index and its position within the entry, so the feed is identical on
// every node and a consumer can resume on any node. The events of one log entry are one row in
// SQLite. The leader trims old events with a command.
//
//   - feed.go: the Feed and its bounds
//   - subscription.go: reading from a position
//   - ring.go: recent events in memory
//   - custom_index.go: where the older custom events are
//   - store.go, encoding.go: events in SQLite
package feed
