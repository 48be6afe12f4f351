// Package otelorrery adds OpenTelemetry tracing to clients and agents. It is the only package of the Go
// SDK that imports OpenTelemetry.
//
//	tracer := otelorrery.New(nil)
//	c, err := client.New(client.Config{Tracer: tracer})
//	a.Use(tracer.Middleware)
//
// Spans never contain payloads, results or error messages.
package otelorrery
