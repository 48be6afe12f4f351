package featuretest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/agentapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestAgentGroupsOfLargeFleet(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const size = 1100
		a := newTestAPI(t)
		var fleet []command.Command
		for i := range size {
			id, group := fmt.Sprintf("a%04d", i), "web"
			if i < 10 {
				group = "db"
			}
			fleet = append(fleet, &command.SetAgent{Agent: model.Agent{
				ID: id, Name: id, Group: group, Labels: job.Labels{{Key: "host", Value: id}}, Slots: 4, Status: job.AgentReady, Session: id,
			}})
		}
		a.propose(fleet...)
		a.agentLoads["a0010"] = api.AgentLoad{Assigned: 1}
		a.agentLoads["a1099"] = api.AgentLoad{Assigned: 3, Gauges: map[string]float64{"cpu": 7}}
		groups := func(query string) (sum api.AgentGroups) {
			a.get("/v1/agent-groups" + query).wantStatus(200).decode(&sum)
			return sum
		}

		sum := groups("")
		if sum.Total != size || len(sum.Groups) != 2 || !slices.Equal(sum.Labels, []string{"host"}) || !slices.Equal(sum.Gauges, []string{"cpu"}) {
			t.Fatalf("%+v", sum)
		}
		if db, web := sum.Groups[0], sum.Groups[1]; len(db.Agents) != 10 || len(web.Agents) != 990 || web.Count != 1090 || web.Mean != 0.5 {
			t.Errorf("got %d agents in db and %d of %d in web with mean %v, want 10 and 990 of 1090 with mean 0.5", len(db.Agents), len(web.Agents), web.Count, web.Mean)
		}
		if sum := groups("?gauge=cpu&selector=group=web"); sum.Total != 1090 || sum.Max != 7 || sum.Groups[0].Mean != 7 {
			t.Errorf("with gauge=cpu: got %+v, want total 1090, max 7 and mean 7", sum)
		}
		if sum := groups("?by=host"); len(sum.Groups) != agentapi.MaxAgentGroups || sum.OmittedGroupCount != size-agentapi.MaxAgentGroups {
			t.Errorf("grouped by label: got %d groups and %d omitted, want MaxAgentGroups and the rest omitted", len(sum.Groups), sum.OmittedGroupCount)
		}

		var ids []string
		for cursor, more := "", true; more; {
			var page api.AgentList
			if a.get("/v1/agents?selector=group=web&limit=400" + cursor).wantStatus(200).decode(&page); len(page.Agents) > 400 {
				t.Fatalf("got a page of %d agents, want at most 400", len(page.Agents))
			}
			for i := range page.Agents {
				ids = append(ids, page.Agents[i].ID)
			}
			cursor, more = "&cursor="+page.NextCursor, page.NextCursor != ""
		}
		if len(ids) != 1090 || !slices.IsSorted(ids) || len(slices.Compact(ids)) != 1090 {
			t.Errorf("the pages contain %d agents, want 1090 distinct agents in order", len(ids))
		}
	})
}

func TestLargeLabels(t *testing.T) {
	testenv.SkipIfShort(t)
	inVirtualTime(t, func(t *testing.T) {
		const size = 60
		a := newTestAPI(t)
		for i := range size {
			a.propose(&command.SetAgent{Agent: model.Agent{ID: fmt.Sprintf("a%02d", i), Status: job.AgentReady, Session: "s"}})
		}
		var labels []string
		for i := range 50 {
			labels = append(labels, fmt.Sprintf(`"k%d":"%s"`, i, strings.Repeat("<xxxxxxxxx", 100)))
		}
		before := a.node.proposedCount()
		a.sendRequest(http.MethodPatch, "/v1/agents?selector=id=*", `{"server_labels":{`+strings.Join(labels, ",")+`}}`, "Content-Type", rest.MediaJSON).wantStatus(200)
		if n := a.node.proposedCount() - before; n < 3 {
			t.Errorf("3 MB of labels were proposed in %d commands, so memory was not checked in between", n)
		}

		if pages := readPages(a, "/v1/agents?limit=500", "agents"); len(pages) < 3 || len(slices.Concat(pages...)) != size {
			t.Errorf("got %d agents in %d pages, want %d in pages of about 1 MiB", len(slices.Concat(pages...)), len(pages), size)
		}
	})
}
