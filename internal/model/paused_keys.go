package model

// PausedLimitIndex is an index of the paused limits in all namespaces. The zero value is empty.
type PausedLimitIndex struct {
	limitsByKey    map[Key]*Limit
	wildcardLimits []*Limit
}

// NewPausedLimitIndex indexes the limits that are paused. If several paused patterns match a key, lookups
// return the pattern that comes first in the given slice.
func NewPausedLimitIndex(limits []*Limit) (index PausedLimitIndex) {
	for _, limit := range limits {
		if limit.Paused == nil {
			continue
		}
		if _, isPattern := limit.PatternPrefix(); isPattern {
			index.wildcardLimits = append(index.wildcardLimits, limit)
			continue
		}

		if index.limitsByKey == nil {
			index.limitsByKey = make(map[Key]*Limit)
		}
		index.limitsByKey[limit.ID()] = limit
	}
	return index
}

// Empty reports whether nothing is paused.
func (p *PausedLimitIndex) Empty() bool { return len(p.limitsByKey)+len(p.wildcardLimits) == 0 }

// PausingLimitForKey returns the limit that pauses key, or nil if the key is not paused.
func (p *PausedLimitIndex) PausingLimitForKey(key Key) *Limit {
	if l := p.limitsByKey[key]; l != nil || len(p.wildcardLimits) == 0 {
		return l
	}

	namespace, name := key.Split()
	for _, l := range p.wildcardLimits {
		if l.Namespace == namespace && l.Matches(name) {
			return l
		}
	}
	return nil
}

// PausingLimitForSpec returns a limit that pauses one of the job's keys. It checks the concurrency
// keys, the rate keys and the fairness key. If none of these keys is paused, it returns nil.
func (p *PausedLimitIndex) PausingLimitForSpec(namespace string, s *Spec) *Limit {
	if p.Empty() {
		return nil
	}

	for i := range s.Concurrency {
		if l := p.PausingLimitForKey(KeyOf(namespace, s.Concurrency[i].Key)); l != nil {
			return l
		}
	}
	for i := range s.Rate {
		if l := p.PausingLimitForKey(KeyOf(namespace, s.Rate[i].Key)); l != nil {
			return l
		}
	}

	if s.FairnessKey == "" {
		return nil
	}
	return p.PausingLimitForKey(KeyOf(namespace, s.FairnessKey))
}
