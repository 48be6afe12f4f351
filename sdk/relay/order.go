package main

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/sdk/go/client"
)

// A lane is a sequence of messages that must not overtake each other: those with one ordering key,
// or those of one job type that have no key.
type lane struct{ orderingKey, jobType string }

// blockedLanes is the set of lanes that have a postponed message.
type blockedLanes map[lane]bool

// laneOf returns the lane of a submission. The cluster rejects a field that is not a string.
func laneOf(fields map[string]jsontext.Value) (l lane) {
	_ = json.Unmarshal(fields["ordering_key"], &l.orderingKey, allowSurrogates)
	if l.orderingKey == "" {
		_ = json.Unmarshal(fields["type"], &l.jobType, allowSurrogates)
	}
	return l
}

func (m *message) isOrdered() bool { return m.blockedLanes != nil }

func (m *message) isHeldBack() bool { return m.blockedLanes[m.lane] }

// blockLanesOfPending holds back the messages that follow the batch's pending ones.
func blockLanesOfPending(batch []*message) {
	for _, m := range withOutcome(batch, pending) {
		if m.isOrdered() {
			m.blockedLanes[m.lane] = true
		}
	}
}

// needsAtomicRequest reports whether two ordered messages share a lane. In an ordinary request, the
// cluster could postpone the first, for example because of a quota, and accept the second.
func needsAtomicRequest(batch []*message) bool {
	seen := map[lane]bool{}
	return slices.ContainsFunc(batch, func(m *message) bool {
		isRepeated := seen[m.lane]
		seen[m.lane] = true
		return isRepeated && m.isOrdered()
	})
}

// halves splits a batch in the middle.
func halves(batch []*message) [][]*message {
	return [][]*message{batch[:len(batch)/2], batch[len(batch)/2:]}
}

// splitRejected splits a batch whose atomic request has failed. If the error points to a message, that
// message gets a part of its own.
func splitRejected(batch []*message, e *client.Error) [][]*message {
	if len(e.Errors) == 0 {
		return halves(batch)
	}

	index, _, _ := strings.Cut(strings.TrimPrefix(e.Errors[0].Pointer, "/"), "/")
	i, err := strconv.Atoi(index)
	if err != nil || i < 0 || i >= len(batch) {
		return halves(batch)
	}
	return [][]*message{batch[:i], batch[i : i+1], batch[i+1:]}
}
