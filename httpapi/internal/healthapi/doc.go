// Package healthapi serves the health report, filtered by the client's roles.
package healthapi
