// Package overviewapi serves the dashboard's overview of a namespace.
package overviewapi
