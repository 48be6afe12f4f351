// Package grouptest lets the SDK's tests run goroutines as handlers do with errgroup. Importing errgroup
// itself would add its module to every application that uses the SDK.
package grouptest
