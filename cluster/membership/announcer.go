package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/peers"
	"github.com/orrery-io/orrery/internal/obs"
)

const (
	// announceEvery is how often a node looks whether the cluster knows it, and tries
	// to tell it otherwise; announceLimit bounds one try.
	announceEvery = time.Second
	announceLimit = 15 * time.Second
	// lonelyAfter is after how long without a leader a member asks the others whether
	// it still is one.
	lonelyAfter = 3 * time.Second
	// admittedPause is how long a node that was admitted waits for the first entries
	// before it asks again.
	admittedPause = 5 * time.Second
)

// announcer sees to it that the cluster knows this node, at its right address.
type announcer struct {
	m      *Manager
	raft   *raft.Raft
	led    time.Time // when there was a leader
	next   time.Time // when to announce again at the earliest
	member bool      // logstore.KeyMember is set
	last   logged
}

// Announce makes sure that the cluster knows this node and its address, until ctx ends.
func (m *Manager) Announce(ctx context.Context, r *raft.Raft) {
	if m.cfg.Peers == nil || m.cfg.Address == "" {
		return
	}
	b := announcer{m: m, raft: r, led: time.Now()}
	tick := time.NewTicker(announceEvery)
	defer tick.Stop()
	for {
		if err := b.look(ctx); err != nil && ctx.Err() == nil {
			m.node.Fail(err)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// look announces this node if the cluster doesn't know it as it is. Its errors end the
// node.
func (b *announcer) look(ctx context.Context) error {
	if err := b.remember(); err != nil {
		return err
	}
	// With other members, the leader decides which process is the copy: see checkDuplicate.
	if b.m.cfg.Conflicts.HasOlderClone() && len(Servers(b.raft)) == 1 {
		return cmp.Or(b.m.leave(duplicateMark), ErrDuplicate)
	}
	why := b.unsettled()
	if why == "" {
		if b.last.what != "" {
			b.m.log.InfoContext(ctx, "this node is a member of the cluster", obs.Addr(b.m.cfg.Address))
			b.last = logged{}
		}
		return nil
	}
	if time.Now().Before(b.next) {
		return nil
	}
	return b.announce(ctx, why)
}

// remember notes, once and for all, that this node is a member: from then on it can't
// join as a fresh one.
func (b *announcer) remember() error {
	if b.member {
		return nil
	}
	n := b.m
	_, conf := n.cfg.Machine.Configuration()
	if conf == nil || !slices.ContainsFunc(raft.DecodeConfiguration(conf).Servers, func(s raft.Server) bool { return string(s.ID) == n.cfg.ID }) {
		return nil
	}
	b.member = true
	if id, err := n.cfg.Store.StringOrEmpty(logstore.KeyMember); err != nil || id != "" {
		return err
	}
	return n.cfg.Store.Set(logstore.KeyMember, []byte(n.cfg.ID))
}

// unsettled says why this node must speak with the cluster, "" when it need not.
func (b *announcer) unsettled() string {
	n := b.m
	if leader, _ := n.node.CurrentLeader(); leader != "" {
		b.led = time.Now()
	}
	s, member := FindServer(Servers(b.raft), n.cfg.ID)
	if member && !s.Voter {
		n.joining.CompareAndSwap(nil, new(notVoter))
	}
	switch {
	case !member:
		return "it is no member yet"
	case n.joining.Load() != nil:
		return "it has not finished joining"
	case b.raft.State() == raft.Leader:
		return "" // see moveSelf
	case s.Address != n.cfg.Address:
		return fmt.Sprintf("the cluster knows it at %s", s.Address)
	case time.Since(b.led) >= lonelyAfter:
		return "it hears of no leader"
	}
	return ""
}

// announce tells the first node that listens who and where this one is.
func (b *announcer) announce(ctx context.Context, why string) error {
	n := b.m
	j, err := b.joining()
	if err != nil {
		return err
	}
	reason := "no other node is known: name one with --join"
	for _, id := range b.contacts() {
		limited, cancel := context.WithTimeout(ctx, announceLimit)
		a, err := peers.CallJSON[JoinReply](limited, n.cfg.Peers, id, MethodJoin, j)
		cancel()
		switch {
		case err == nil:
			b.admitted(ctx, a)
			return nil
		case ctx.Err() != nil:
			return nil //nolint:nilerr // this node stops
		}
		if fatal := b.fatal(j, err); fatal != nil {
			return fatal
		}
		reason = fmt.Sprintf("node %s answers: %s", id, sentence(err))
	}
	if b.due(why + reason) {
		n.log.InfoContext(ctx, "this node is not in touch with its cluster: "+why, obs.Reason(reason)) //nolint:sloglint // one of a few sentences
	}
	return nil
}

// admitted handles the leader's reply. A joining node keeps asking until nothing is pending.
func (b *announcer) admitted(ctx context.Context, reply JoinReply) {
	n := b.m
	switch {
	case reply.Voter && n.joining.Load() == nil:
		b.next = time.Now().Add(admittedPause)
		if b.due("admitted by " + reply.Leader) {
			n.log.InfoContext(ctx, "the cluster knows this node, which waits for entries", obs.Leader(reply.Leader), obs.Cluster(reply.Cluster))
		}
	case reply.Pending == "":
		n.joining.Store(nil)
	default:
		n.joining.Store(&reply.Pending)
		if b.due(reply.Pending) {
			n.log.InfoContext(ctx, "this node is joining the cluster", obs.Leader(reply.Leader), obs.Cluster(reply.Cluster), obs.Reason(reply.Pending))
		}
	}
}

// joining describes this node to the cluster.
func (b *announcer) joining() (JoinRequest, error) {
	n := b.m
	was, err := n.cfg.Store.StringOrEmpty(logstore.KeyMember)
	return JoinRequest{
		ID: n.cfg.ID, Instance: n.instance, Address: n.cfg.Address, HTTP: n.cfg.HTTP, Cluster: n.cfg.Machine.ClusterID(), Fresh: was == "",
		Version: n.cfg.Version, Schema: n.cfg.Schema,
	}, err
}

// contacts returns whom to ask: the leader, the members as this node knows them, and
// whoever else may know the cluster.
func (b *announcer) contacts() (ids []string) {
	n := b.m
	add := func(id string) {
		if id != "" && id != n.cfg.ID && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	leader, _ := n.node.CurrentLeader()
	add(leader)
	for _, s := range Servers(b.raft) {
		add(s.ID)
	}
	if n.cfg.SeedNodes != nil {
		for _, id := range n.cfg.SeedNodes() {
			add(id)
		}
	}
	return ids
}

// fatal returns the error with which this node must end after a refusal, nil when it
// may try again.
func (b *announcer) fatal(j JoinRequest, err error) error {
	e, ok := errors.AsType[*job.Error](err)
	if !ok {
		return nil
	}
	switch e.Code {
	case codeRemoved:
		if err := b.m.leave(j.Cluster); err != nil {
			return err
		}
		return ErrRemoved
	case codeDuplicate:
		// Permanent, or a restarted copy would take over with its stale log when the original is down.
		return cmp.Or(b.m.leave(duplicateMark), ErrDuplicate)
	case codeSchema:
		if j.Fresh {
			return errors.New(sentence(err))
		}
	}
	return nil
}

// sentence is an error with what to do about it.
func sentence(err error) string {
	if e, ok := errors.AsType[*job.Error](err); ok && e.Hint != "" {
		return e.Message + "; " + e.Hint
	}
	return err.Error()
}

// due reports whether it is time to log something.
func (b *announcer) due(what string) bool {
	const again = 30 * time.Second
	if b.last.what == what && time.Since(b.last.when) < again {
		return false
	}
	b.last = logged{what: what, when: time.Now()}
	return true
}
