// Package definitions converts the YAML files of `orrery schedule apply` and `orrery type apply`
// into JSON request bodies. Dates, versions and long numbers are kept as written.
package definitions
