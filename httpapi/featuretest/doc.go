// Package featuretest tests every area of the API through HTTP, against a real state machine. It has
// only tests, with one file for each feature.
//
// api_test.go has the harness, and fakes_test.go replaces the rest of the node. The harness checks
// responses against the OpenAPI document (openapi_responses_test.go). Tests that need Raft, the scheduler
// or an agent belong in server/featuretest.
package featuretest
