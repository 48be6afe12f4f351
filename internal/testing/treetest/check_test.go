package treetest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestCheck(t *testing.T) {
	leaf := func(name string) Child { return Child{Payload: Program{[]Step{{Name: name, Value: name}}}} }
	tree := Program{[]Step{{Name: "all", Map: []Child{leaf("a"), leaf("b")}}, {Name: "any", Race: []Child{leaf("c"), leaf("d")}}}}
	run := func() (jobs []*job.Job) {
		add := func(p Program, parent *job.Parent, result string) {
			payload, err := json.Marshal(p)
			if err != nil {
				t.Fatal(err)
			}
			jobs = append(jobs, &job.Job{ID: job.ID(len(jobs) + 1), State: job.Completed, Parent: parent, Spec: &job.Spec{Payload: payload}, HandlerResult: job.HandlerResult{Result: job.JSON(result)}})
		}
		add(tree, nil, `[[["a"],["b"]],["c"]]`)
		for _, s := range tree.Steps {
			for i, c := range s.Children() {
				add(c.Payload, &job.Parent{Job: 1, Step: s.Name, Index: i, Root: 1, Depth: 1}, fmt.Sprintf("[%q]", c.Payload.Name()))
			}
		}
		return jobs
	}
	for want, change := range map[string]func(j []*job.Job){
		"<nil>":                                  func(j []*job.Job) { j[4].State = job.Cancelled },
		"job 5 is pending":                       func(j []*job.Job) { j[4].State = job.Pending },
		"job 2 is cancelled":                     func(j []*job.Job) { j[1].State = job.Cancelled },
		"job 1 has the impossible":               func(j []*job.Job) { j[3].State = job.Cancelled },
		"impossible result":                      func(j []*job.Job) { j[0].Result = job.JSON(`[[["b"],["a"]],["c"]]`) },
		"c is duplicated":                        func(j []*job.Job) { j[4].Payload = j[3].Payload },
		"job 3 has the parent":                   func(j []*job.Job) { j[2].Parent.Index = 0 },
		"a is missing\njob 2 belongs to no tree": func(j []*job.Job) { j[1].Payload = job.JSON(`{"steps":[{"name":"x"}]}`) },
	} {
		jobs := run()
		change(jobs)
		if got := fmt.Sprint(Check(jobs, tree)); !strings.Contains(got, want) {
			t.Errorf("Check() = %s, want %q", got, want)
		}
	}
}
