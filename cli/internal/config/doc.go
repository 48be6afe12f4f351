// Package config sets flags that were not given on the command line from the environment and from a
// YAML file. The order of precedence is flag, environment, file, default.
//
// A setting has the name of its flag. The environment variable is that name in uppercase, with the
// prefix ORRERY_ and underscores for hyphens (ORRERY_HTTP_ADVERTISE). In the file, it is a
// top-level key. An unknown key is an error that includes the line and the closest known name.
//
// config.go applies the sources, and file.go parses the file.
package config
