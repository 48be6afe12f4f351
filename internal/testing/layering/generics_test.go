package layering

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// genericMethodPattern matches the symbol that the compiler emits for a method of a generic type,
// such as ".../tables.(*cachedTable[go.shape.string,...]).take". It matches only the types declared
// in fsm and its subpackages.
var genericMethodPattern = regexp.MustCompile(regexp.QuoteMeta(modulePath) + `/fsm[\w/]*\.\(\*?\w+\[go\.shape\.`)

// findGenericMethod is a faster genericMethodPattern.Find. An archive has many megabytes, so it tries
// the pattern only on the last symbol before each list of type arguments.
func findGenericMethod(archive []byte) []byte {
	for part := range bytes.SplitAfterSeq(archive, []byte("[go.shape.")) {
		method := genericMethodPattern.Find(part[max(0, len(part)-150):])
		// Strings have no separators, so an import path can run into a symbol of another package.
		if method != nil && !bytes.Contains(method, []byte("sync/atomic.")) {
			return method
		}
	}
	return nil
}

// TestGenericCodeIsCompiledOnce checks that the generic row caches are compiled only in the package
// that instantiates them, which keeps builds fast.
//
// The methods of a generic type are compiled again in every package that can reach the type, even
// through an unexported field or a method signature. The row caches were once reachable from
// fsm.Machine. As a result, each of the ten packages that import fsm took over ten seconds to
// compile.
//
// The test searches the compiled archives for symbols itself. Building `go tool nm` would take
// longer than all other tests of this package.
func TestGenericCodeIsCompiledOnce(t *testing.T) {
	const owner = "fsm/internal/tables" // the package that instantiates the row caches
	args := []string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}", modulePath + "/" + owner}
	for _, p := range listPackages(t) {
		if slices.Contains(p.Deps, modulePath+"/"+owner) {
			args = append(args, p.ImportPath)
		}
	}
	for line := range strings.Lines(string(runGoCommand(t, args...))) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		archive, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		// This package declares no sync.Map, but reaches the state machine, the hub and the run service.
		if trimModulePath(path) == "httpapi/internal/runapi" && bytes.Contains(archive, []byte("HashTrieMap[go.shape.interface {}")) {
			t.Errorf("%s compiles sync.Map, because it can reach a field of that type. Use syncmap.Map.", trimModulePath(path))
		}
		switch method := findGenericMethod(archive); {
		case trimModulePath(path) == owner && method == nil:
			t.Errorf("found no generic methods in %s, so the pattern %s is out of date", owner, genericMethodPattern)
		case trimModulePath(path) != owner && method != nil:
			t.Errorf("%s compiles the methods of %s...], because an exported type of fsm reaches that type through "+
				"a field or a method signature. Put it behind a non-generic interface; see fsm/internal/rowcache.", trimModulePath(path), method)
		}
	}
}
