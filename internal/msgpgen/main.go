// Msgpgen generates the MessagePack methods of commands and stored rows. It runs msgp on one
// file and then makes the generated encoders canonical.
//
// For a field tagged omitempty, msgp omits a nil slice or map but writes an empty one, and it
// decodes an empty one as nil. A row would therefore have two encodings, depending on whether a
// node still had it in memory or had read it from SQLite, and replicas would diverge. Msgpgen
// changes the encoders to omit every slice and map of length zero.
//
// Usage, in a go:generate directive:
//
//	go run ../internal/msgpgen [msgp flags] job.go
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
	// omitCheckPattern matches the condition under which an encoder omits a pointer, slice or map.
	omitCheckPattern = regexp.MustCompile(`if (\S+) == nil( \{\s+zb\d+Len--)`)
	// pointerCheckPattern matches code that msgp only generates for pointers.
	pointerCheckPattern = regexp.MustCompile(`if (\S+) == nil \{\s+o = msgp\.AppendNil\(o\)`)
)

// rewriteOmitEmpty rewrites generated code to omit slices and maps by length. Pointers keep the nil check.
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
