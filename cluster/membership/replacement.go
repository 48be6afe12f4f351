package membership

import (
	"cmp"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
)

// sighting describes the newest configuration in which a member responded to another node.
type sighting struct {
	// Index is the log index of the configuration, and Members holds the IDs in it.
	Index   uint64   `json:"index"`
	Members []string `json:"members"`
	// Size is the number of voters. An absent voter and its successor count as one.
	Size int `json:"size"`
}

func (s sighting) compare(other sighting) int {
	return cmp.Or(cmp.Compare(s.Index, other.Index), cmp.Compare(s.Size, other.Size))
}

// sightings holds the last sighting of each member, by ID. It shows which nodes joined after a member
// vanished, without comparing clocks.
type sightings map[string]sighting

// merge keeps the newer sighting of each member.
func (s sightings) merge(other sightings) {
	for id, seen := range other {
		if seen.compare(s[id]) > 0 {
			s[id] = seen
		}
	}
}

// record notes which members have responded to node self in the configuration with the given index.
func (s sightings) record(self string, index uint64, conf []api.Server, responded []string) {
	voters := VoterIDs(conf)
	present, sizeBefore := len(voters), len(voters)
	for _, id := range voters {
		if last, ok := s[id]; ok && id != self && !slices.Contains(responded, id) {
			present--
			sizeBefore = min(sizeBefore, last.Size)
		}
	}

	current := sighting{Index: index, Size: max(present, sizeBefore)}
	for _, member := range conf {
		current.Members = append(current.Members, member.ID)
	}
	for _, id := range responded {
		s.merge(sightings{id: current})
	}

	maps.DeleteFunc(s, func(id string, seen sighting) bool {
		return seen.Index < index && !slices.Contains(current.Members, id)
	})
}

// successor returns a voter that can replace an unreachable voter, or "" if that voter must stay.
// healthy lists the voters that have caught up.
func (s sightings) successor(unreachable string, voters, healthy []string) string {
	last, ok := s[unreachable]
	remaining := len(voters) - 1
	if !ok || remaining < last.Size || len(healthy) < quorumSize(remaining) {
		return ""
	}

	for _, id := range healthy {
		if !slices.Contains(last.Members, id) {
			return id
		}
	}
	return ""
}

// VoterIDs returns the IDs of the voters in conf.
func VoterIDs(conf []api.Server) (ids []string) {
	for _, s := range conf {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}
