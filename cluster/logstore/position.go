package logstore

// Position identifies a log entry. Positions are ordered by term and then by index, as in Raft's
// elections.
type Position struct{ Term, Index uint64 }

// Before reports whether p comes before the given position.
func (p Position) Before(other Position) bool {
	return p.Term < other.Term || (p.Term == other.Term && p.Index < other.Index)
}

// MaxPosition returns the later of two positions.
func MaxPosition(p, q Position) Position {
	if p.Before(q) {
		return q
	}
	return p
}

// LastPosition returns the position of the last entry, or zero if the log is empty.
func (s *Store) LastPosition() Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Position{Term: s.lastTerm, Index: s.lastIndex}
}
