package cli

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// jobFlags are the flags that say what a job is, for one that is submitted and for
// those that a schedule makes: those of api.SubmissionFields.
type jobFlags struct {
	payloadArg string
}

// submissionFlag is the command-line flag for a field of api.Submission.
type submissionFlag struct{ name, usage string }

// submissionFlagsByField has the flags by JSON field name. A field with a zero entry has no flag.
var submissionFlagsByField = map[string]submissionFlag{
	"queue":             {"queue", "`queue` to wait in (default \"default\")"},
	"payload":           {"payload", "the payload as `JSON`, @FILE, or - for stdin"},
	"priority":          {"priority", "0 to 9, higher first (default 4)"},
	"run_at":            {"run-at", "run it only at this `time`"},
	"delay":             {"delay", "run it only after this `duration`"},
	"max_attempts":      {"max-attempts", "how often it may fail (default 5)"},
	"timeout":           {"timeout", "`duration` that one attempt may take"},
	"lease":             {"lease", "`duration` that its agent may be silent"},
	"expires_in":        {"expires-in", "give up when it was not started within this `duration`"},
	"tags":              {"tag", "`tags` to find it by"},
	"metadata":          {"meta", "metadata, `key=value`; may be repeated"},
	"correlation_id":    {"correlation-id", "`id` of what it belongs to"},
	"idempotency_key":   {"key", "idempotency `key`: a second submission with it returns the first job"},
	"retention":         {"retention", "`duration` to keep it after its end"},
	"concurrency":       {"concurrency", "run no more than N at once that name the key, `KEY=N`; may be repeated"},
	"rate":              {"rate", "start no more than N per time that name the key, `KEY=N/DURATION`; may be repeated"},
	"fairness_key":      {"fairness-key", "`tenant` whose turns it takes in its queue"},
	"requires":          {"requires", "only agents that fit may have it, as in `env=prod`,gpu_utilization<50"},
	"placement":         {"placement", "which agent gets it: round_robin, pack, `lowest GAUGE`, highest GAUGE, spread LABEL, sticky KEY"},
	"unique":            {"unique", "don't make it twice while one with the same `parts` has not ended"},
	"debounce":          {"debounce", "run it when there was no other one for a while: `KEY,wait=10s`"},
	"collect":           {"collect", "make one job of many submissions: `KEY,wait=30s`"},
	"depends_on":        {"depends-on", "begin after the end of other jobs: their `IDS`"},
	"batch":             {"batch", "`id` of the open batch that it belongs to"},
	"type":              {},
	"payload_bytes":     {},
	"retry":             {},
	"start_by":          {},
	"traceparent":       {},
	"fairness_key_from": {},
}

// flagForSubmissionField returns the flag for a field. A field that is not in submissionFlagsByField gets a flag with
// its own name and description.
func flagForSubmissionField(field api.SubmissionField) submissionFlag {
	if flag, ok := submissionFlagsByField[field.Name]; ok {
		return flag
	}
	return submissionFlag{strings.ReplaceAll(field.Name, "_", "-"), field.Doc}
}

// register declares the flags that set fields of s, for the template of a schedule those
// that it may have.
func (f *jobFlags) register(cmd *cobra.Command, s *api.Submission, template bool) {
	fields := map[string]any{} // pointers into s, by the names in JSON
	for field, value := range reflect.ValueOf(s).Elem().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		fields[name] = value.Addr().Interface()
	}
	flags := cmd.Flags()
	for _, field := range api.SubmissionFields() {
		flag := flagForSubmissionField(field)
		if flag.name == "" || template && field.NotInTemplate {
			continue
		}
		switch to := fields[field.Name].(type) {
		case *any:
			flags.StringVar(&f.payloadArg, flag.name, "", flag.usage)
		case *string:
			flags.StringVar(to, flag.name, "", flag.usage)
		case *int:
			flags.IntVar(to, flag.name, 0, flag.usage)
		case **int:
			flags.Var(flagtypes.OptionalInt(to), flag.name, flag.usage)
		case *time.Duration:
			flags.Var(flagtypes.Duration(to), flag.name, flag.usage)
		case *time.Time:
			flags.Var(flagtypes.FutureTime(to), flag.name, flag.usage)
		case *[]string:
			flags.StringSliceVar(to, flag.name, nil, flag.usage)
		case *job.ID:
			flags.Var(flagtypes.ID(to), flag.name, flag.usage)
		case *map[string]string:
			flags.Var(flagtypes.KeyValues(to), flag.name, flag.usage)
		case *[]job.Concurrency:
			flags.Var(flagtypes.Concurrency(to), flag.name, flag.usage)
		case *[]job.Rate:
			flags.Var(flagtypes.Rate(to), flag.name, flag.usage)
		case **api.UniquePolicy, **api.DebouncePolicy, **api.CollectPolicy:
			parts := flagtypes.NewStructFlag(to)
			flags.Var(parts, flag.name, flag.usage)
			_ = cmd.RegisterFlagCompletionFunc(flag.name, parts.Complete)
		case **job.DependsOn:
			flags.Var(flagtypes.NewStructFlag(to), flag.name, flag.usage)
		default:
			panic(fmt.Sprintf("--%s has no field %s in api.Submission that it could set", flag.name, field.Name))
		}
	}
	flags.Lookup("unique").NoOptDefVal = "payload" // as without any part
	flagtypes.RestrictRange(cmd, "max-attempts", &s.MaxAttempts, 1, job.MaxAttempts, strconv.Itoa)
}

// fillPayload completes what the flags alone cannot set: what the job is to work on.
func (f *jobFlags) fillPayload(a *app, cmd *cobra.Command, s *api.Submission, args []string) error {
	dash := cmd.ArgsLenAtDash()
	if dash >= 0 {
		switch {
		case cmd.Flags().Changed("payload"):
			return exit.Usagef("give --payload or a command after --, not both")
		case len(args) == dash:
			return exit.Usagef("a command is missing after --")
		}
		s.Payload = map[string][]string{"argv": args[dash:]}
		return nil
	}
	if !cmd.Flags().Changed("payload") {
		return nil
	}
	b, err := a.readLiteralFileOrStdin(f.payloadArg, job.MaxPayloadBytes)
	if err != nil {
		return err
	}
	if err := checkJSON(b); err != nil {
		return exit.Usagef("the payload is not JSON: %s", err).
			WithHint(`quote it for the shell: --payload '{"name":"Ada"}', and text: --payload '"text"'`)
	}
	s.Payload = json.RawMessage(b)
	return nil
}

// registerFilterFlags declares the flags that select jobs.
func registerFilterFlags(cmd *cobra.Command, f *client.Filter) {
	flags := cmd.Flags()
	flags.StringSliceVar(&f.Queues, "queue", nil, "only in these `queues`")
	flags.StringSliceVar(&f.Types, "type", nil, "only of these `types`")
	flags.StringSliceVar(&f.Tags, "tag", nil, "only with one of these `tags`")
	flags.Var(flagtypes.KeyValues(&f.Metadata), "meta", "only with this metadata, `key=value`; may be repeated")
	flags.StringSliceVar(&f.ErrorKinds, "error-kind", nil, "only with these `kinds` of error")
	flags.Var(flagtypes.PastTime(&f.CreatedAfter), "since", "only created after this `time`, or so long ago")
}
