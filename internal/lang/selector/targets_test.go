package selector

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSelectTargets(t *testing.T) {
	prod := job.LabelsOf(map[string]string{"env": "prod", "rack": "3"})
	agents := []AgentAttributes{
		{Agent: &model.Agent{ID: "a", Labels: prod}, Gauges: map[string]float64{"cpu": 0.5}},
		{Agent: &model.Agent{ID: "b", Labels: prod}, Gauges: map[string]float64{}},
		{Agent: &model.Agent{ID: "c", Labels: prod}},
		{Agent: &model.Agent{ID: "d"}},
	}
	// Each result lists the matching, undecided and unregistered agents.
	for text, want := range map[string]string{
		`cpu<1`:          "[a] [c d] []",
		`cpu<1,env=prod`: "[a] [c] []",
		`!gauges.cpu`:    "[b] [c d] []",
		`rack<5`:         "[a b c] [] []",
		`labels.rack<5`:  "[a b c] [] []",
		`gauges.cpu < 1.0 && labels.env == "prod"`: "[a] [c] []",
		`gauges.cpu < 1.0 || id == "d"`:            "[a d] [c] []",
		`!has(gauges.cpu)`:                         "[b] [c d] []",
		`!("cpu" in gauges) && id != "d"`:          "[b] [c] []",
		`id=a|x|x|y*`:                              "[a] [] [x]",
		`id=a|x,id!=x`:                             "[a] [] []",
		`id=a|d|x,env=prod`:                        "[a] [x] []",
		`id in ["a", "x"] || "y" == id`:            "[a] [] [x y]",
		`id in ["a", "x"] && group == ""`:          "[a] [x] []",
		`!(id in ["a", "x"]) && group == ""`:       "[b c d] [] []",
	} {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(text, err)
		}
		targets, err := s.SelectTargets(t.Context(), agents)
		var matching []string
		for _, a := range targets.Matching {
			matching = append(matching, a.ID)
		}
		if got := fmt.Sprint(matching, targets.UndecidedIDs(), targets.Unregistered); got != want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", text, got, err, want)
		}
	}
}
