// Package jsonvalue encodes and decodes users' values, such as payloads and results. It follows
// encoding/json, except where that package would silently corrupt a value.
//
// encode.go rejects such values, and decode.go keeps large integers exact.
package jsonvalue
