// Package leader runs what only the leader of a cluster does: a list of services, for
// one term of leadership at a time.
//
// The scheduler is such a service, the ticks of schedules are one, retention is one. Each
// is a package beside the others and knows none of them; package server has the list.
// A new one looks like package ticks:
//
//   - New takes a Config and starts nothing. Lead(ctx, term) loads what the term needs,
//     works until ctx ends, and returns when nothing of it runs any more.
//   - It decides by what the state machine of this node has applied, and proposes
//     commands that apply refuses when they are out of date. So it does no harm that a
//     leader before has proposed the same and does not know what became of it.
//   - It learns of changes from the feed (fsm.Machine.SubscribeTypes), not from other services.
//   - A row that it cannot work on is logged and passed over. An error from Lead ends all
//     services, not the node: another node leads then, or Lead is called again, perhaps for
//     the same term, and loads anew.
package leader
