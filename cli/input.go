package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/blocking"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/text/jsonsyntax"
)

// readJSON returns the JSON that an argument such as --payload contains. "@name" reads a file instead, and "-"
// reads stdin. what names the value in errors.
func (a *app) readJSON(what, arg string) (json.RawMessage, error) {
	switch {
	case arg == "-", strings.HasPrefix(arg, "@"):
		return a.readJSONFile(what, strings.TrimPrefix(arg, "@"), job.MaxPayloadBytes)
	case strings.HasSuffix(arg, ".json"):
		return nil, exit.Usagef("%.200q is a file name, not JSON", arg).WithHint(fmt.Sprintf("to read the file, use @%.200s", arg))
	}
	return json.RawMessage(arg), checkJSONArg(what, arg)
}

// readJSONFile returns the JSON in a file, or on standard input if path is "-". what names the value in errors.
func (a *app) readJSONFile(what, path string, maxBytes int) ([]byte, error) {
	text, err := a.readText(path, maxBytes)
	if err != nil {
		return nil, err
	}

	if path == "-" {
		path = "standard input"
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, exit.Usagef("%s is empty; %s must be JSON", path, what)
	}
	if syntax := jsonsyntax.Check(text); syntax != nil {
		return nil, exit.Usagef("%s: %s is %s", path, what, syntax)
	}
	return text, nil
}

// checkJSONArg returns a usage error unless an argument is JSON. what names the value in the error.
func checkJSONArg(what, arg string) error {
	if syntax := jsonsyntax.Check([]byte(arg)); syntax != nil {
		return exit.Usagef("%s is %s", what, syntax).
			WithHint(`quote the JSON for the shell: '{"name":"Ada"}', or '"text"' for a string`)
	}
	return nil
}

// readText returns the text of a file, or of standard input if path is "-".
func (a *app) readText(path string, maxBytes int) ([]byte, error) {
	if path == "-" {
		return textfile.ReadAll(a.stdin, "standard input", maxBytes)
	}
	return textfile.Read(path, maxBytes)
}

// parseKeyValues parses key=value arguments, with the same rules as for a flag.
func parseKeyValues(args []string) (pairs map[string]string, _ error) {
	for _, arg := range args {
		if err := flagtypes.KeyValues(&pairs).Set(arg); err != nil {
			return nil, exit.Usagef("invalid argument %.40q: %s", arg, err)
		}
	}
	return pairs, nil
}

func registerPayloadFlag(cmd *cobra.Command, target *string) {
	cmd.Flags().StringVar(target, "payload", "", "replacement payload as `JSON`, @FILE to read a file, or - for stdin")
}

// readPayload returns the JSON from --payload, or nil if the flag was not given.
func (a *app) readPayload(cmd *cobra.Command, text string) (any, error) {
	if !cmd.Flags().Changed("payload") {
		return nil, nil
	}
	return a.readJSON("the payload", text)
}

// requireConfirmation prompts the user and returns an error unless the user enters "y" or "yes".
func (a *app) requireConfirmation(ctx context.Context, question string) error {
	answer, err := a.ask(ctx, question, "[y/N]")
	if err != nil {
		return err
	}
	return requireYes(answer)
}

func requireYes(answer string) error {
	if answer == "y" || answer == "yes" {
		return nil
	}
	return exit.Failuref("", "aborted; nothing was changed")
}

// ask prompts the user and returns the answer in lower case. It fails if there is no terminal. If the
// question has the form "EFFECT. Continue?", that error includes the effect, which the user has not seen.
func (a *app) ask(ctx context.Context, question, choices string) (string, error) {
	if !a.canPrompt() {
		hint := "use --yes to skip the prompt"
		if effect, ok := strings.CutSuffix(question, ". Continue?"); ok {
			hint = effect + "; " + hint
		}
		return "", exit.Usagef("cannot prompt for confirmation without a terminal").WithHint(hint)
	}

	a.out.StderrPrintf("%s %s ", question, choices)
	answer, err := readInterruptibly(ctx, func() ([]byte, error) { return bufio.NewReader(io.LimitReader(a.stdin, 1024)).ReadBytes('\n') })
	if err != nil {
		a.out.StderrPrintf("\n")
	}
	return strings.ToLower(answer), context.Cause(ctx)
}

// readInterruptibly returns the text from read without surrounding space. A read from stdin cannot be cancelled, so
// it is abandoned if ctx ends first.
func readInterruptibly(ctx context.Context, read func() ([]byte, error)) (string, error) {
	text, err := blocking.CallWithTimeout(ctx, blocking.NewGuard(math.MaxInt64), read)
	return strings.TrimSpace(string(text)), err
}

// createFile writes a new file and syncs it. It never replaces an existing file or leaves a partial one.
func createFile(path, content string, mode fs.FileMode) error {
	f, err := atomicfs.Create(path, mode)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err := errors.Join(err, f.Sync(), f.Close(), atomicfs.SyncDir(filepath.Dir(path))); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// canPrompt returns false if standard input is a file or a pipe instead of a terminal. A reader without a
// file descriptor, such as one that a test provides, is treated as a terminal.
func (a *app) canPrompt() bool {
	_, isFile := a.stdin.(interface{ Fd() uintptr })
	return !isFile || output.IsTerminal(a.stdin)
}

// registerYesFlag adds --yes to a command that calls requireConfirmation.
func registerYesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "skip the confirmation prompt")
}
