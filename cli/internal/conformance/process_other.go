//go:build !unix

package conformance

import "errors"

var errNoSignals = errors.New("the conformance tests need Unix signals; run them on Linux or macOS")

func (*agentProcess) startInGroup() error { return errNoSignals }
func (*agentProcess) suspendGroup() error { return errNoSignals }
func (*agentProcess) resumeGroup() error  { return errNoSignals }
func (*agentProcess) killGroup() error    { return errNoSignals }
