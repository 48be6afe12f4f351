package compat

import (
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// A node of version 0.2.0 would drop a job's resources, or fail to parse a step that has them.
func TestResourcesNeedVersion3(t *testing.T) {
	t.Parallel()
	release := filepath.Join(releasesDir, "0.2.0")
	runWithNode(t, release, unpackData(t, release), func(t *testing.T, sim *simtest.Cluster) {
		ctx, c := t.Context(), sim.Client()
		gpu := map[string]int{"gpu": 1}
		submission := api.Submission{Type: "echo", Resources: gpu}
		template := api.ScheduleTemplate(submission)

		errs := map[string]error{}
		_, errs["job"] = c.Submit(ctx, submission)
		_, errs["batch"] = c.Batches.Create(ctx, api.BatchDefinition{Jobs: []api.Submission{submission}}, client.Attempt{})
		_, errs["callback"] = c.Batches.Create(ctx, api.BatchDefinition{Open: true, OnComplete: &template}, client.Attempt{})
		_, errs["schedule"] = c.Schedules.Put(ctx, "wide", api.ScheduleDefinition{Expressions: api.Expressions{"@daily"}, Template: template}, client.Precondition{})
		_, errs["type"] = c.Types.Put(ctx, "wide", api.JobTypeDefinition{Defaults: &api.TypeDefaults{Resources: gpu}}, client.Precondition{})
		_, errs["step"] = c.Workflows.Put(ctx, "wide", []byte("{workflow: wide, steps: [{job: a, resources: {gpu: 1}}]}"), client.Precondition{})
		for what, err := range errs {
			if !isTooOldFor(err, `"resources"`) {
				t.Errorf("%s: got %v, want schema_too_old for resources", what, err)
			}
		}
	})
}
