// Sends each line of stdin, "METHOD URL BODY", with the defaults of net/http, and prints the status and the response.
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
)

func main() {
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		words := strings.SplitN(lines.Text(), " ", 3)
		request, err := http.NewRequest(words[0], words[1], strings.NewReader(words[2]))
		check(err)
		response, err := http.DefaultClient.Do(request)
		check(err)
		body, err := io.ReadAll(response.Body)
		check(err)
		response.Body.Close()
		fmt.Println(response.StatusCode, strings.TrimSpace(string(body)))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
