package membership

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
)

// replacementModel is a cluster as its leader sees it.
type replacementModel struct {
	seen       sightings
	index      uint64
	voters, up []string
}

func without(ids []string, id string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(other string) bool { return other == id })
}

// play applies events: +ID starts a node and adds it if necessary, -ID stops it, xID removes it, and ?ID
// removes it if it has a successor.
func (m *replacementModel) play(events string) {
	for event := range strings.FieldsSeq(events) {
		op, id := event[0], event[1:]
		before := len(m.voters)
		m.up = without(m.up, id)
		switch {
		case op == '+':
			m.up = append(m.up, id)
			m.voters = append(without(m.voters, id), id)
		case op == 'x', op == '?' && m.seen.successor(id, m.voters, m.up) != "":
			m.voters = without(m.voters, id)
		}
		if len(m.voters) != before {
			m.index++
		}
		var conf []api.Server
		for _, id := range m.voters {
			conf = append(conf, api.Server{ID: id, Voter: true})
		}
		m.seen.record("a", m.index, conf, without(m.up, "a"))
	}
}

func TestSuccessor(t *testing.T) {
	for name, c := range map[string]struct{ events, want string }{
		"replaced":                        {"-c +d ?c", "abd"},
		"twice":                           {"-c +d ?c -b +e ?b", "ade"},
		"no new node":                     {"+d +e -c ?c", "abcde"},
		"the new node is down":            {"+d +e -c +f -f ?c", "abcdef"},
		"returned and vanished again":     {"-c +d +c -c ?c", "abcd"},
		"one new node for two":            {"+d +e -b -c +f ?b ?c", "acdef"},
		"overlapping":                     {"+d +e -b +f -c +g ?b ?c", "adefg"},
		"the successor is replaced":       {"+d +e -b +f -f +g ?b ?f", "acdeg"},
		"an operator has removed another": {"-c +d xb ?c", "acd"},
		"no healthy quorum":               {"+d +e -b +f -c -d -e ?b", "abcdef"},
	} {
		m := replacementModel{seen: sightings{}}
		m.play("+a +b +c " + c.events)
		slices.Sort(m.voters)
		if got := strings.Join(m.voters, ""); got != c.want {
			t.Errorf("%s: the voters are %s, want %s", name, got, c.want)
		}
	}
}

// In any order of failures, joins and removals, a cluster that gets one new node for each failure never
// shrinks, and ends at its original size.
func TestSuccessorsInRandomOrder(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		m := replacementModel{seen: sightings{}}
		m.play("+a +b +c" + []string{"", " +d +e", " +d +e +f +g"}[seed%3])
		size := len(m.voters)
		for step := 0; step < 60 || len(m.voters) > size || len(m.up) < size; step++ {
			id := m.voters[1+rnd.IntN(len(m.voters)-1)]
			switch {
			case len(m.up) < size && rnd.IntN(3) == 0:
				m.play(fmt.Sprint("+n", step))
			case !slices.Contains(m.up, id):
				m.play("?" + id)
			case step < 60 && len(m.up) > quorumSize(len(m.voters)):
				m.play("-" + id)
			}
			if len(m.voters) < size || step > 1000 {
				t.Fatalf("seed %d, step %d: the voters are %v, want %d", seed, step, m.voters, size)
			}
		}
	}
}
