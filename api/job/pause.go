package job

import "strings"

//go:generate go run ../../internal/msgpgen pause.go

//msgp:replace Time with:int64
//msgp:ignore PausedKeys

// Pause is why a waiting job is kept from its dispatch.
type Pause struct {
	// At is since when, by the leader's clock, and By the name of the token with which it
	// was paused; "" for none.
	At     Time   `json:"at" msg:"a"`
	By     string `json:"by,omitempty" msg:"b,omitempty"`
	Reason string `json:"reason,omitempty" msg:"r,omitempty"`
	// Until is when it ends by itself; zero means never.
	Until Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
}

// WakesAt is when something happens by itself to a job that is scheduled: its time has come,
// or its pause is over. Zero means never.
func (j *Job) WakesAt() Time {
	if j.Paused != nil {
		return j.Paused.Until
	}
	return j.ReadyAt
}

// PausedKeys are the keys of limits that are paused, in all namespaces. The zero value is
// none.
type PausedKeys struct {
	exact    map[Key]*Limit
	patterns []*Limit
}

// PausedKeysOf finds them among all limits, in the order of which patterns come before others.
func PausedKeysOf(limits []*Limit) (p PausedKeys) {
	for _, l := range limits {
		_, pattern := l.Pattern()
		switch {
		case l.Paused == nil:
		case pattern:
			p.patterns = append(p.patterns, l)
		default:
			if p.exact == nil {
				p.exact = make(map[Key]*Limit)
			}
			p.exact[l.ID()] = l
		}
	}
	return p
}

// Empty reports whether nothing is paused.
func (p *PausedKeys) Empty() bool { return len(p.exact)+len(p.patterns) == 0 }

// ForKey returns the limit by which a key is paused, nil when it isn't.
func (p *PausedKeys) ForKey(key Key) *Limit {
	if l := p.exact[key]; l != nil || len(p.patterns) == 0 {
		return l
	}
	namespace, name := key.Split()
	for _, l := range p.patterns {
		if prefix, _ := l.Pattern(); l.Namespace == namespace && strings.HasPrefix(name, prefix) {
			return l
		}
	}
	return nil
}

// ForSpec returns a limit by which a job is paused that names its key, nil when there is none.
func (p *PausedKeys) ForSpec(namespace string, s *Spec) *Limit {
	if p.Empty() {
		return nil
	}
	for i := range s.Concurrency {
		if l := p.ForKey(KeyOf(namespace, s.Concurrency[i].Key)); l != nil {
			return l
		}
	}
	for i := range s.Rate {
		if l := p.ForKey(KeyOf(namespace, s.Rate[i].Key)); l != nil {
			return l
		}
	}
	if s.FairnessKey == "" {
		return nil
	}
	return p.ForKey(KeyOf(namespace, s.FairnessKey))
}
