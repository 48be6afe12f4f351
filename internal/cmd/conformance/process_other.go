//go:build !unix

package main

import "errors"

var errNoSignals = errors.New("the conformance tests need Unix signals; run them on Linux or macOS")

func (osProcess) startInGroup() error { return errNoSignals }
func (osProcess) suspendGroup() error { return errNoSignals }
func (osProcess) resumeGroup() error  { return errNoSignals }
func (osProcess) killGroup() error    { return errNoSignals }
