// Package workflowtest runs workflows in memory, without a node: jobs are played by stubs, and time passes in no
// time. A file of cases says what a workflow is given, what its steps come to, and what has to become of the run:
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
// `orrery workflow test FILE` does the same from the command line. To control a run directly, use
// [Parse] and a [Simulator].
package workflowtest
