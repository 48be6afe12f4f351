package logstore

// Position is a place in the log, ordered as votes are.
type Position struct{ Term, Index uint64 }

// Before reports whether p comes before position.
func (p Position) Before(position Position) bool {
	return p.Term < position.Term || p.Term == position.Term && p.Index < position.Index
}

// MaxPosition returns the later one of two positions.
func MaxPosition(p, q Position) Position {
	if p.Before(q) {
		return q
	}
	return p
}

// LastPosition is where the log ends, zero when it is empty.
func (s *Store) LastPosition() Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Position{s.lastTerm, s.lastIndex}
}
