// A small Flotilla client that uses only the standard library. It puts a key, gets it and deletes it:
//
//	go run client.go URL KEY VALUE
//
// For a secure cluster, set FLOTILLA_TOKEN to a token and SSL_CERT_FILE to its ca.pem.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

var client = http.Client{Timeout: 15 * time.Second}

// call sends one request for a key to any node, and returns the body of the response.
func call(method, server, key, value string) (string, error) {
	request, err := http.NewRequest(method, server+"/v1/kv/"+url.PathEscape(key), strings.NewReader(value))
	if err != nil {
		return "", err
	}
	if token := os.Getenv("FLOTILLA_TOKEN"); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= 300 {
		return "", fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("Usage: go run client.go URL KEY VALUE")
	}
	server, key, value := os.Args[1], os.Args[2], os.Args[3]
	show(call("PUT", server, key, value))
	show(call("GET", server, key, ""))
	show(call("DELETE", server, key, ""))
}

func show(body string, err error) {
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(strings.TrimSuffix(body, "\n"))
}
