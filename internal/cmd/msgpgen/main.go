// Msgpgen generates the MessagePack methods of commands and stored rows. It runs msgp on one file.
// It then changes the generated encoders to omit every omitempty slice and map of length zero, so
// that each row has only one encoding.
//
// On its own, msgp omits a nil slice or map but writes an empty one. Decoding then turns the empty
// value into nil. A node that still has the row in memory would therefore encode it differently
// from a node that read it from SQLite. The replicas would diverge.
//
// Usage, in a go:generate directive:
//
//	go run ../internal/cmd/msgpgen [msgp flags] job.go
//
// The output is written to job_gen.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "msgpgen:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("no input file; usage: msgpgen [msgp flags] FILE.go")
	}
	flags, input := args[:len(args)-1], args[len(args)-1]
	output := strings.TrimSuffix(input, ".go") + "_gen.go"
	goMod, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return fmt.Errorf("find the module root: %w", err)
	}
	tools := filepath.Join(filepath.Dir(strings.TrimSpace(string(goMod))), "tools.mod")
	msgp := exec.CommandContext(ctx, "go", "tool", "-modfile="+tools, "msgp", "-tests=false", "-io=false", "-file="+input, "-o="+output)
	msgp.Args = append(msgp.Args, flags...)
	msgp.Stdout, msgp.Stderr = os.Stdout, os.Stderr
	if err := msgp.Run(); err != nil {
		return fmt.Errorf("run msgp on %s: %w", input, err)
	}
	code, err := os.ReadFile(output)
	if err != nil {
		return err
	}
	return os.WriteFile(output, []byte(rewriteOmitEmpty(string(code))), 0o600)
}

var (
	// omitCheckPattern matches the nil check with which a generated encoder decides to omit a
	// pointer, slice or map field.
	omitCheckPattern = regexp.MustCompile(`if (\S+) == nil( \{\s+zb\d+Len--)`)
	// pointerCheckPattern matches a nil check that msgp generates only for pointers. It is used to
	// distinguish pointer fields from slice and map fields.
	pointerCheckPattern = regexp.MustCompile(`if (\S+) == nil \{\s+o = msgp\.AppendNil\(o\)`)
)

// rewriteOmitEmpty rewrites generated encoders to omit a slice or map if its length is zero, not
// only if it is nil. The nil checks for pointers are left unchanged.
func rewriteOmitEmpty(code string) string {
	const separator = "\nfunc "
	funcs := strings.Split(code, separator)
	for i, body := range funcs {
		pointers := map[string]bool{}
		for _, m := range pointerCheckPattern.FindAllStringSubmatch(body, -1) {
			pointers[m[1]] = true
		}
		funcs[i] = omitCheckPattern.ReplaceAllStringFunc(body, func(check string) string {
			m := omitCheckPattern.FindStringSubmatch(check)
			if pointers[m[1]] {
				return check
			}
			return "if len(" + m[1] + ") == 0" + m[2]
		})
	}
	return strings.Join(funcs, separator)
}
