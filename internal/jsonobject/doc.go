// Package jsonobject writes a JSON object member by member.
//
// It is for the few structs on the way of every job that have many fields, most of them empty:
// finding that out by reflection takes longer than writing the others. Whoever uses it has a
// test that compares the result with that of encoding/json, field by field.
package jsonobject
