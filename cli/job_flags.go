package cli

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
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
			flags.Var(optionalIntFlag{to}, x.Flag, x.Usage)
		case *time.Duration:
			flags.Var(durationFlag{to}, x.Flag, x.Usage)
		case *time.Time:
			flags.Var(timeFlag{to, false}, x.Flag, x.Usage)
		case *[]string:
			flags.StringSliceVar(to, x.Flag, nil, x.Usage)
		case *job.ID:
			flags.Var(idFlag{to}, x.Flag, x.Usage)
		case *map[string]string:
			flags.Var(keyValueFlag{to}, x.Flag, x.Usage)
		case *[]job.Concurrency:
			flags.Var(concurrencyFlag{to}, x.Flag, x.Usage)
		case *[]job.Rate:
			flags.Var(rateFlag{to}, x.Flag, x.Usage)
		case **client.Unique, **client.Debounce, **client.Collect:
			parts := newStructFlag(to)
			flags.Var(parts, x.Flag, x.Usage)
			_ = cmd.RegisterFlagCompletionFunc(x.Flag, parts.complete)
		case **job.DependsOn:
			flags.Var(newStructFlag(to), x.Flag, x.Usage)
		default:
			panic(fmt.Sprintf("--%s has no field %s in client.Submission that it could set", x.Flag, x.Name))
		}
	}
	flags.Lookup("unique").NoOptDefVal = "payload" // as without any part
	restrictRange(cmd, "max-attempts", &s.MaxAttempts, 1, job.MaxAttempts, strconv.Itoa)
}

// fillPayload completes what the flags alone cannot set: what the job is to work on.
func (f *jobFlags) fillPayload(a *app, cmd *cobra.Command, s *client.Submission, args []string) error {
	dash := cmd.ArgsLenAtDash()
	if dash >= 0 {
		switch {
		case cmd.Flags().Changed("payload"):
			return usagef("give --payload or a command after --, not both")
		case len(args) == dash:
			return usagef("a command is missing after --")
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
		e := usagef("the payload is not JSON: %s", err)
		e.hint = `quote it for the shell: --payload '{"name":"Ada"}', and text: --payload '"text"'`
		return e
	}
	s.Payload = json.RawMessage(b)
	return nil
}

func checkJSON(b []byte) error {
	if strings.TrimSpace(string(b)) == "" {
		return fmt.Errorf("it is empty")
	}
	var v json.RawMessage
	return json.Unmarshal(b, &v)
}
