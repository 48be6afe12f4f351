package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/spf13/cobra"
)

// minCronFields is the number of fields in a cron expression without seconds.
const minCronFields = 5

// scheduleFlags holds the flags that define a schedule.
type scheduleFlags struct {
	jobFlags
	everyDurations, atTimes []string
	input                   string
}

// scheduleFieldPathsByFlag returns a map from each flag name to the field of the schedule
// definition that the flag sets. Each field is given as a dotted JSON path, such as
// "catch_up.policy".
func scheduleFieldPathsByFlag() map[string]string {
	fields := map[string]string{
		"every":           "expressions",
		"at":              "expressions",
		"catch-up":        "catch_up.policy",
		"catch-up-window": "catch_up.window",
		"catch-up-max":    "catch_up.max",
		"timezone":        "timezone",
		"start":           "start",
		"end":             "end",
		"exclude":         "exclude",
		"jitter":          "jitter",
		"overlap":         "overlap",
		"description":     "description",
		"type":            "template.type",
		"run-as":          "run_as",
		"workflow":        "workflow",
		"input":           "input",
	}

	for _, f := range api.SubmissionFields() {
		if flag := flagForSubmissionField(f).name; flag != "" && !f.NotInTemplate {
			fields[flag] = "template." + f.Name
		}
	}
	for field := range reflect.TypeFor[api.RetryPolicy]().Fields() {
		name := jsonscan.TagName(field)
		fields["retry-"+strings.ReplaceAll(name, "_", "-")] = "template.retry." + name
	}
	return fields
}

func (f *scheduleFlags) register(cmd *cobra.Command, def *api.ScheduleDefinition) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.everyDurations, "every", nil, "fire at this interval, a `duration` such as 90s; may be repeated")
	flags.StringArrayVar(&f.atTimes, "at", nil, "fire once at this `time`, given as a timestamp or a duration from now; may be repeated")
	flags.StringVar(&def.Timezone, "timezone", "", "IANA time `zone` of the expressions, such as Europe/Berlin (default \"UTC\")")
	flags.Var(flagtypes.WithoutDates(flagtypes.FutureTime(&def.Start)), "start", "do not fire before this `time`, in RFC 3339 format or as a duration from now")
	flags.Var(flagtypes.WithoutDates(flagtypes.FutureTime(&def.End)), "end", "do not fire at or after this `time`, in RFC 3339 format or as a duration from now")
	flags.StringArrayVar(&def.Exclude, "exclude", nil, "skip these `dates` or times, such as 12-24..12-26 or \"SAT,SUN\"; may be repeated")
	flags.Var(flagtypes.Duration(&def.Jitter), "jitter", "delay each tick by a varying amount, up to this `duration`")

	flags.Var(flagtypes.Text(&def.CatchUp.Policy), "catch-up", "`policy` for missed ticks: last, none or all (default \"last\")")
	flags.Var(flagtypes.Duration(&def.CatchUp.Window), "catch-up-window", "do not fire ticks that are late by more than this `duration` (default 24h)")
	flags.IntVar(&def.CatchUp.Max, "catch-up-max", 0, "with --catch-up all, maximum number of missed ticks to fire (default 100)")
	flagtypes.RestrictRange(cmd, "catch-up-max", &def.CatchUp.Max, 1, job.MaxCatchUpTicks, strconv.Itoa)
	flags.Var(flagtypes.Text(&def.Overlap), "overlap", "`policy` for a tick that is due while the schedule's earlier jobs are unfinished: allow, skip, queue_one or cancel_running "+
		"(default \"allow\")")

	flags.StringVar(&def.RunAs, "run-as", "", "`identity` that is responsible for the schedule's jobs and runs (default: the identity that last changed the schedule)")
	flags.StringVar(&def.Description, "description", "", "description of the schedule")
	flags.StringVar(&def.Template.Type, "type", "", "job `type` to submit (default exec if a command follows --)")
	flags.StringVar(&def.Workflow, "workflow", "", "start a run of this `workflow` on each tick, instead of submitting a job")
	flags.StringVar(&f.input, "input", "", "`JSON` input for each run of the workflow")
	f.jobFlags.register(cmd, (*api.Submission)(&def.Template), true)

	flagtypes.CompleteChoices(cmd, "catch-up", "last", "none", "all")
	flagtypes.CompleteChoices(cmd, "overlap", "allow", "skip", "queue_one", "cancel_running")
}

// fillDefinition sets the expressions and the payload or input of def. args holds the schedule name,
// any expressions, and optionally a command after "--".
func (f *scheduleFlags) fillDefinition(a *app, cmd *cobra.Command, def *api.ScheduleDefinition, args []string) error {
	dash := cmd.ArgsLenAtDash()
	words := args
	if dash >= 0 {
		words = args[:dash]
		if def.Template.Type == "" {
			def.Template.Type = "exec"
		}
	}

	def.Expressions = append([]string(nil), words[1:]...)
	for _, text := range f.everyDurations {
		def.Expressions = append(def.Expressions, "@every "+text)
	}
	for _, text := range f.atTimes {
		// Convert a duration from now into a timestamp. A date or time without an offset is in the schedule's zone.
		if after, err := job.ParseDuration(text); err == nil {
			text = job.TimeOf(time.Now()).Add(after).Time().Format(time.RFC3339)
		} else if len(text) == len(time.DateOnly) {
			text += "T00:00"
		}
		def.Expressions = append(def.Expressions, "@at "+strings.Replace(text, " ", "T", 1))
	}
	if n := len(words) - 1; n >= minCronFields && looksLikeUnquotedCron(words[1:]) {
		return exit.Usagef("the cron expression was split into %d arguments", n).
			WithHint("quote it, as in '0 9 * * *', so that the shell does not split it or replace * with file names")
	}

	if def.Workflow != "" || f.input != "" {
		return f.fillWorkflowInput(cmd, def)
	}
	return f.jobFlags.fillPayload(a, cmd, (*api.Submission)(&def.Template), args)
}

// fillWorkflowInput sets the input of a schedule that starts a workflow. It rejects the flags that
// describe a job.
func (f *scheduleFlags) fillWorkflowInput(cmd *cobra.Command, def *api.ScheduleDefinition) error {
	switch {
	case def.Template.Type != "" && def.Workflow == "":
		return exit.Usagef("--input requires --workflow; use --payload for a job")
	case def.Template.Type != "":
		return exit.Usagef("a schedule either submits jobs or starts runs; specify --type or --workflow, not both")
	case f.input != "":
		if err := checkJSONArg("--input", f.input); err != nil {
			return err
		}
	}

	fields := scheduleFieldPathsByFlag()
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if strings.HasPrefix(fields[name], "template.") && cmd.Flags().Changed(name) {
			return exit.Usagef("--%s applies only to jobs and cannot be combined with --workflow or --input", name)
		}
	}

	def.Template = api.ScheduleTemplate{}
	def.Input = job.JSON(f.input)
	return nil
}

// looksLikeUnquotedCron reports whether the user probably forgot to quote a cron expression, so
// that the shell split it into separate arguments. A complete expression contains a space or "@".
// The shell may have substituted file names, so one argument without either is enough.
func looksLikeUnquotedCron(parts []string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return !strings.ContainsAny(part, " @") })
}

// buildMergePatch returns a JSON merge patch for editing a schedule. For each flag that the user
// set, it copies the corresponding field from def into the patch. It also copies def's expressions, if
// there are any.
//
// A flag with an empty value becomes null in the patch, which clears that field of the schedule.
func (f *scheduleFlags) buildMergePatch(cmd *cobra.Command, def *api.ScheduleDefinition) (map[string]any, error) {
	text, err := json.Marshal(def)
	if err != nil {
		return nil, fmt.Errorf("encode schedule definition: %w", err)
	}
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		return nil, fmt.Errorf("decode schedule definition: %w", err)
	}

	patch := map[string]any{}
	for name, fieldPath := range scheduleFieldPathsByFlag() {
		if cmd.Flags().Changed(name) {
			copyField(patch, fields, fieldPath)
		}
	}
	if len(def.Expressions) > 0 {
		copyField(patch, fields, "expressions")
	}
	if cmd.ArgsLenAtDash() >= 0 {
		copyField(patch, fields, "template.payload")
	}

	// A schedule has either a job template or a workflow, so setting one removes the other.
	if def.Workflow != "" {
		patch["template"] = nil
	} else if cmd.Flags().Changed("type") {
		patch["workflow"] = nil
		patch["input"] = nil
	}

	// The patch was built by decoding JSON into a map, which turns numbers into float64 and can
	// lose digits. Replace the patch's payload and input with the original JSON.
	if patch["input"] != nil {
		patch["input"] = def.Input
	}
	if template, ok := patch["template"].(map[string]any); ok && template["payload"] != nil {
		template["payload"] = def.Template.Payload
	}
	return patch, nil
}

// copyField copies the field at a dotted path from src to dst, creating the objects that lead to it.
// A field that src lacks becomes nil.
func copyField(dst, src map[string]any, fieldPath string) {
	names := strings.Split(fieldPath, ".")
	for _, outer := range names[:len(names)-1] {
		src, _ = src[outer].(map[string]any)
		nested, ok := dst[outer].(map[string]any)
		if !ok {
			nested = map[string]any{}
			dst[outer] = nested
		}
		dst = nested
	}

	name := names[len(names)-1]
	dst[name] = src[name]
}
