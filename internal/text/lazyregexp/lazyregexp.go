package lazyregexp

import (
	"os"
	"regexp"
	"strings"
	"sync"
)

// New returns a function that compiles pattern once and panics if it is invalid. In a test binary,
// New compiles immediately, so that an invalid pattern is found even if no test uses it.
func New(pattern string) func() *regexp.Regexp {
	compile := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
	if len(os.Args) > 0 && strings.HasSuffix(os.Args[0], ".test") {
		compile()
	}
	return compile
}
