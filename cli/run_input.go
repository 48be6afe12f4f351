package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// buildRunInput puts together what a run is begun with. A value that is given as a word is what the
// definition declares: a number, true or false, or text.
func (a *app) buildRunInput(ctx context.Context, c *client.Client, workflow, text string, values map[string]string) (any, error) {
	if text == "" && len(values) == 0 {
		return nil, nil //nolint:nilnil // the definition has its defaults
	}
	input := map[string]any{}
	if text != "" {
		raw, err := a.readLiteralFileOrStdin(text, job.MaxPayloadBytes)
		if err != nil {
			return nil, err
		}
		if len(values) == 0 {
			if !job.JSON(raw).Valid() {
				return nil, exit.Usagef("the input is not JSON; a text needs quotes, as in '\"yes\"'")
			}
			return job.JSON(raw), nil
		}
		var fields map[string]json.RawMessage // raw, so that numbers keep all their digits
		if err := json.Unmarshal(raw, &fields); err != nil {
			return nil, exit.Usagef("--set goes with an input that is an object: %s", err)
		}
		for name, value := range fields {
			input[name] = value
		}
	}
	w, err := c.Workflow(ctx, workflow, 0)
	if err != nil {
		return nil, err
	}
	var schema struct {
		Properties map[string]struct {
			Type any `json:"type"`
		} `json:"properties"`
	}
	if len(w.Input) > 0 {
		if err := json.Unmarshal(w.Input, &schema); err != nil {
			return nil, fmt.Errorf("input of workflow %s: %w", workflow, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value := values[name]
		input[name] = value
		if typ := schema.Properties[name].Type; typ != "string" {
			var x any
			if json.Unmarshal([]byte(value), &x) == nil {
				input[name] = json.RawMessage(value)
			}
		}
	}
	return input, nil
}
