// A program that panics in the way that its first argument names.
package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
)

type cart struct{ items map[string]int }

func (c *cart) add(item string)       { c.items[item]++ }
func (c *cart) count(item string) int { return c.items[item] }
func pick[T any](all []T, n int) T    { return all[n] }

func amount(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(fmt.Errorf("bad amount: %w", err))
	}
	return n
}

func main() {
	value := os.Args[2]
	switch os.Args[1] {
	case "map":
		new(cart).add(value)
	case "nil":
		(*cart)(nil).count(value)
	case "index":
		pick([]int{1}, len(value))
	case "error":
		amount(value)
	case "handler":
		server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { amount(value) }))
		http.Get(server.URL)
		server.Close()
	}
}
