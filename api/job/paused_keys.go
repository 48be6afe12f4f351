package job

import "strings"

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
