// Msgpgen generates the MessagePack methods of commands, stored rows and messages. It runs msgp on one
// file, with three changes.
//
// First, the types of package job have no MessagePack methods, so the generated code calls those of
// their mirrors in package jobcodec (mirrors.go).
//
// Second, the encoders omit every omitempty slice and map of length zero, so that each row has only
// one encoding. On its own, msgp omits a nil slice or map but writes an empty one. Decoding then turns
// the empty value into nil. A node that still has the row in memory would therefore encode it
// differently from a node that read it from SQLite. The replicas would diverge.
//
// Third, an embedded struct of package job that is tagged msg:",flatten" adds its fields to the outer
// map, as in JSON. With msg:",flatten=json", the fields also have their JSON names. Further options apply to each field.
//
// Usage, in a go:generate directive:
//
//	go run ../internal/cmd/msgpgen [flags] job.go
//
// The output is written to job_gen.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

const modulePath = "github.com/orrery-io/orrery"

var (
	mirrors    = flag.Bool("mirrors", false, "generate package jobcodec instead of the methods of a file")
	unexported = flag.Bool("unexported", false, "include unexported types and fields")
	keepEmpty  = flag.Bool("keep-empty", false, "encode empty slices and maps; only for messages that are never stored")
)

func main() {
	flag.Parse()
	if err := run(context.Background(), flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "msgpgen:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, input string) error {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", modulePath).Output()
	if err != nil {
		return fmt.Errorf("find the repository root: %w", err)
	}
	root := strings.TrimSpace(string(out))

	values, err := readDeclarations(filepath.Join(root, "api/job"))
	if err != nil {
		return err
	}
	if *mirrors {
		return writeMirrors(ctx, root, values)
	}

	if input == "" {
		return errors.New("no input file; usage: msgpgen [flags] FILE.go")
	}
	source, err := os.ReadFile(input)
	if err != nil {
		return err
	}
	expanded := useMirrors(flatten(string(source), values), values)
	return writeMethods(ctx, root, expanded, strings.TrimSuffix(input, ".go")+"_gen.go")
}

func writeMirrors(ctx context.Context, root string, values declarations) error {
	rows, err := readDeclarations(filepath.Join(root, "internal/model"))
	if err != nil {
		return err
	}
	source, err := mirrorsSource(values, rows)
	if err != nil {
		return fmt.Errorf("format the mirrors: %w", err)
	}
	if err := os.WriteFile("mirrors_gen.go", source, 0o600); err != nil {
		return err
	}
	return writeMethods(ctx, root, flatten(string(source), values), "methods_gen.go")
}

// writeMethods runs msgp on Go source code and writes the result to the file named output.
func writeMethods(ctx context.Context, root, source, output string) error {
	output, err := filepath.Abs(output)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "msgpgen")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	input := filepath.Join(dir, "input.go")
	if err := os.WriteFile(input, []byte(source), 0o600); err != nil {
		return err
	}

	msgp := exec.CommandContext(ctx, "go", "tool", "-modfile=tools.mod", "msgp",
		"-tests=false", "-io=false", fmt.Sprintf("-unexported=%t", *unexported), "-file="+input, "-o="+output)
	msgp.Dir = root
	msgp.Env = append(msgp.Environ(), "GOWORK=off") // a workspace does not allow -modfile
	msgp.Stdout, msgp.Stderr = os.Stdout, os.Stderr
	if err := msgp.Run(); err != nil {
		return fmt.Errorf("run msgp for %s: %w", output, err)
	}

	if *keepEmpty {
		return nil
	}
	code, err := os.ReadFile(output)
	if err != nil {
		return err
	}
	fixed := zeroCheckPattern.ReplaceAllString(rewriteOmitEmpty(string(code)), "if $1")
	return os.WriteFile(output, []byte(fixed), 0o600)
}

var (
	// omitCheckPattern matches the nil check with which a generated encoder decides to omit a
	// pointer, slice or map field.
	omitCheckPattern = regexp.MustCompile(`if (\S+) == nil( \{\s+zb\d+Len--)`)
	// zeroCheckPattern matches the check that msgp generates, with a stray "&", for an omitzero field whose type
	// has a mirror. A list of package job needs omitzero, because msgp ignores omitempty on it.
	zeroCheckPattern = regexp.MustCompile(`if &(\S+\.IsZero\(\))`)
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
			match := omitCheckPattern.FindStringSubmatch(check)
			field, rest := match[1], match[2]
			if pointers[field] {
				return check
			}
			return "if len(" + field + ") == 0" + rest
		})
	}
	return strings.Join(funcs, separator)
}
