package cli

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// jobFlags are the flags that say what a job is, for one that is submitted and for
// those that a schedule makes: those of httpapi.SubmissionFields.
type jobFlags struct {
	payload string
}

// register declares the flags that set fields of s, for the template of a schedule those
// that it may have.
func (f *jobFlags) register(cmd *cobra.Command, s *client.Submission, template bool) {
	fields := map[string]any{} // pointers into s, by the names in JSON
	for field, value := range reflect.ValueOf(s).Elem().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		fields[name] = value.Addr().Interface()
	}
	flags := cmd.Flags()
	for _, x := range httpapi.SubmissionFields() {
		if x.Flag == "" || template && x.NotInTemplate {
			continue
		}
		switch to := fields[x.Name].(type) {
		case *any:
			flags.StringVar(&f.payload, x.Flag, "", x.Usage)
		case *string:
			flags.StringVar(to, x.Flag, "", x.Usage)
		case *int:
			flags.IntVar(to, x.Flag, 0, x.Usage)
		case **int:
			flags.Var(flagtypes.OptionalInt(to), x.Flag, x.Usage)
		case *time.Duration:
			flags.Var(flagtypes.Duration(to), x.Flag, x.Usage)
		case *time.Time:
			flags.Var(flagtypes.FutureTime(to), x.Flag, x.Usage)
		case *[]string:
			flags.StringSliceVar(to, x.Flag, nil, x.Usage)
		case *job.ID:
			flags.Var(flagtypes.ID(to), x.Flag, x.Usage)
		case *map[string]string:
			flags.Var(flagtypes.KeyValues(to), x.Flag, x.Usage)
		case *[]job.Concurrency:
			flags.Var(flagtypes.Concurrency(to), x.Flag, x.Usage)
		case *[]job.Rate:
			flags.Var(flagtypes.Rate(to), x.Flag, x.Usage)
		case **client.Unique, **client.Debounce, **client.Collect:
			parts := flagtypes.NewStruct(to)
			flags.Var(parts, x.Flag, x.Usage)
			_ = cmd.RegisterFlagCompletionFunc(x.Flag, parts.Complete)
		case **job.DependsOn:
			flags.Var(flagtypes.NewStruct(to), x.Flag, x.Usage)
		default:
			panic(fmt.Sprintf("--%s has no field %s in client.Submission that it could set", x.Flag, x.Name))
		}
	}
	flags.Lookup("unique").NoOptDefVal = "payload" // as without any part
	flagtypes.RestrictRange(cmd, "max-attempts", &s.MaxAttempts, 1, job.MaxAttempts, strconv.Itoa)
}

// fillPayload completes what the flags alone cannot set: what the job is to work on.
func (f *jobFlags) fillPayload(a *app, cmd *cobra.Command, s *client.Submission, args []string) error {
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
	b, err := a.readInput(f.payload, job.MaxPayload)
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
