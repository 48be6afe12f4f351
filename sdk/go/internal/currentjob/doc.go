// Package currentjob lets package client recognize the context of a job's handler without importing
// package agent.
package currentjob
