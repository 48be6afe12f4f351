package agentconn

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/secret"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestMaskValuesThatAnSDKTruncated(t *testing.T) {
	t.Parallel()
	const head, tail = "my-canary", "canary-value"
	masker := new(secret.Masker).With(map[string]string{"S": "my-canary-value"})
	for _, lines := range [][]wire.LogLine{
		{{Text: head}, {Text: "… (the middle of this text was dropped; 9 bytes total)"}, {Text: tail}},
		{{Text: tail, DroppedLinesBefore: 1}},
	} {
		mask, failure := attemptMask{masker: masker}, wire.Failure{Message: head + "… (9 bytes total)", Stack: tail}
		mask.maskLog(&wire.Log{Lines: lines})
		mask.maskFailure(&failure)
		if got := fmt.Sprint(lines, failure); strings.Contains(got, "canary") {
			t.Errorf("part of the value remains in %s", got)
		}
	}
}
