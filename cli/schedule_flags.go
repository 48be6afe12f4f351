package cli

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/spf13/cobra"
)

// scheduleFlags say what a schedule is.
type scheduleFlags struct {
	jobFlags
	everyDurations, atTimes []string
}

// scheduleFieldPathsByFlag names the field of a definition, or inside of it, that each flag sets.
func scheduleFieldPathsByFlag() map[string]string {
	fields := map[string]string{
		"every": "expressions", "at": "expressions", "catch-up": "catch_up.policy", "catch-up-window": "catch_up.window", "catch-up-max": "catch_up.max",
		"timezone": "timezone", "start": "start", "end": "end", "exclude": "exclude", "jitter": "jitter", "overlap": "overlap", "description": "description",
		"type": "template.type", "agent": "agent",
	}
	for _, f := range api.SubmissionFields() {
		if flag := flagForSubmissionField(f).name; flag != "" && !f.NotInTemplate {
			fields[flag] = "template." + f.Name
		}
	}
	return fields
}

func (f *scheduleFlags) register(cmd *cobra.Command, d *api.ScheduleDefinition) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.everyDurations, "every", nil, "fire whenever this `duration` has passed")
	flags.StringArrayVar(&f.atTimes, "at", nil, "fire once at this `time`, or so long from now")
	flags.StringVar(&d.Timezone, "timezone", "", "IANA `name` of the zone that the expressions mean (default \"UTC\")")
	flags.Var(flagtypes.FutureTime(&d.Start), "start", "plan nothing before this `time`")
	flags.Var(flagtypes.FutureTime(&d.End), "end", "plan nothing from this `time` on")
	flags.StringArrayVar(&d.Exclude, "exclude", nil, "leave out `dates or times`, such as 12-24..12-26 or \"SAT,SUN\"")
	flags.Var(flagtypes.Duration(&d.Jitter), "jitter", "fire up to this `duration` later, each tick by its own delay")
	flags.Var(flagtypes.Text(&d.CatchUp.Policy), "catch-up", "ticks that could not fire in time: `last`, none or all (default \"last\")")
	flags.Var(flagtypes.Duration(&d.CatchUp.Window), "catch-up-window", "`duration` that a tick may be late and still fire (default 24h)")
	flags.IntVar(&d.CatchUp.Max, "catch-up-max", 0, "how many fire at once with --catch-up all (default 100)")
	flagtypes.RestrictRange(cmd, "catch-up-max", &d.CatchUp.Max, 1, job.MaxCatchUpTicks, strconv.Itoa)
	flags.Var(flagtypes.Text(&d.Overlap), "overlap", "while its jobs have not ended: `allow`, skip, queue_one or cancel_running (default \"allow\")")
	flags.StringVar(&d.Agent, "agent", "", "`id` of an agent that keeps the schedule on its disk, and executes it also without a connection")
	flags.StringVar(&d.Description, "description", "", "`text` for people")
	flags.StringVar(&d.Template.Type, "type", "", "`type` of the jobs (with a command after --: exec)")
	f.jobFlags.register(cmd, (*api.Submission)(&d.Template), true)
	for name, words := range map[string][]string{"catch-up": {"last", "none", "all"}, "overlap": {"allow", "skip", "queue_one", "cancel_running"}} {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
	}
}

// fillDefinition completes a definition by what the flags alone cannot set. Args are the name,
// the expressions, and a command behind the dash.
func (f *scheduleFlags) fillDefinition(a *app, cmd *cobra.Command, d *api.ScheduleDefinition, args []string) error {
	dash := cmd.ArgsLenAtDash()
	words := args
	if dash >= 0 {
		words = args[:dash]
		if d.Template.Type == "" {
			d.Template.Type = "exec"
		}
	}
	d.Expressions = append([]string(nil), words[1:]...)
	for _, text := range f.everyDurations {
		d.Expressions = append(d.Expressions, "@every "+text)
	}
	for _, text := range f.atTimes {
		if after, err := job.ParseDuration(text); err == nil {
			text = job.TimeOf(time.Now()).Add(after).Time().Format(time.RFC3339)
		}
		d.Expressions = append(d.Expressions, "@at "+text)
	}
	if n := len(d.Expressions); n > 1 && looksLikeUnquotedCron(d.Expressions) {
		return exit.Usagef("the expression has come in %d parts", n).
			WithHint(fmt.Sprintf("quote it for the shell: '%s'", strings.Join(d.Expressions, " ")))
	}
	return f.jobFlags.fillPayload(a, cmd, (*api.Submission)(&d.Template), args)
}

// looksLikeUnquotedCron reports whether the shell has taken one expression for many: none of the
// parts has a blank in it.
func looksLikeUnquotedCron(parts []string) bool {
	for _, p := range parts {
		if strings.ContainsAny(p, " @") {
			return false
		}
	}
	return true
}

// buildMergePatch makes a merge patch of those fields of a definition whose flags were given, and
// of the expressions when there are any. A field that is empty then is taken away.
func (f *scheduleFlags) buildMergePatch(cmd *cobra.Command, d *api.ScheduleDefinition) (map[string]any, error) {
	text, err := json.Marshal(d)
	if err != nil {
		return nil, fmt.Errorf("encode the definition: %w", err)
	}
	var whole map[string]any
	if err := json.Unmarshal(text, &whole); err != nil {
		return nil, fmt.Errorf("encode the definition: %w", err)
	}
	patch := map[string]any{}
	set := func(fieldPath string) {
		from, to := whole, patch
		outer, inner, nested := strings.Cut(fieldPath, ".")
		if nested {
			from, _ = whole[outer].(map[string]any)
			nestedPatch, ok := patch[outer].(map[string]any)
			if !ok {
				nestedPatch = map[string]any{}
				patch[outer] = nestedPatch
			}
			to, outer = nestedPatch, inner
		}
		to[outer] = from[outer] // nil takes it away
	}
	for name, fieldPath := range scheduleFieldPathsByFlag() {
		if cmd.Flags().Changed(name) {
			set(fieldPath)
		}
	}
	if len(d.Expressions) > 0 {
		set("expressions")
	}
	if cmd.ArgsLenAtDash() >= 0 {
		set("template.payload")
	}
	// What a script wrote goes on as it is, numbers included.
	if t, ok := patch["template"].(map[string]any); ok && t["payload"] != nil {
		t["payload"] = d.Template.Payload
	}
	return patch, nil
}
