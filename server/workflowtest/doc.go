// Package workflowtest runs workflows in memory, without a node. Stubs supply the results of jobs,
// and time is simulated, so delays and timeouts take no real time. A YAML test file lists cases,
// each with an input, the results of steps and the expected outcome:
//
//	cases:
//	  - name: a disk is full
//	    input: {version: "1.2"}
//	    stubs:
//	      fetch: {output: {files: [a, b]}}
//	      install: [{fail: disk full}, {output: ok}]
//	    want:
//	      state: failed
//
// Run the file from a Go test with [Test], or from the command line with `orrery workflow test
// FILE`. To control a run directly, use [Parse] and a [Simulator].
package workflowtest
