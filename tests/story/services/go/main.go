// Records is a service that keeps records encrypted. It has the arguments and the routes of ../records.py.
package main

import (
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"sync"

	"example.org/conclave/sdk/go/conclave"
)

type service struct {
	client      *conclave.Client
	ciphertexts sync.Map
}

func main() {
	for _, instance := range []string{"default", "acme"} {
		client, err := conclave.New(conclave.WithInstance(instance))
		if err != nil {
			log.Fatal(err)
		}

		records := &service{client: client}
		http.Handle("PUT /"+instance+"/{key}/{mode}/{id}", handler(records.store))
		http.Handle("GET /"+instance+"/{key}/{mode}/{id}", handler(records.fetch))
	}

	log.Fatal(http.ListenAndServe(net.JoinHostPort(os.Args[1], os.Args[2]), nil))
}

func handler(operation func(*http.Request) ([]byte, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := operation(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		} else if _, err := w.Write(body); err != nil {
			log.Print(err)
		}
	}
}

func (s *service) store(r *http.Request) ([]byte, error) {
	plaintext, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}

	ciphertext, err := s.encrypt(r, plaintext)
	if err == nil {
		s.ciphertexts.Store(r.URL.Path, ciphertext)
	}
	return nil, err
}

func (s *service) encrypt(r *http.Request, plaintext []byte) ([]byte, error) {
	if r.PathValue("mode") == "remote" {
		return s.client.Encrypt(r.Context(), r.PathValue("key"), plaintext, []byte(r.URL.Path))
	}

	local, err := s.client.Local(r.PathValue("key"))
	if err != nil {
		return nil, err
	}
	return local.Encrypt(r.Context(), plaintext, nil, []byte(r.URL.Path))
}

func (s *service) fetch(r *http.Request) ([]byte, error) {
	stored, _ := s.ciphertexts.Load(r.URL.Path)
	ciphertext, ok := stored.([]byte)
	if !ok {
		return nil, os.ErrNotExist
	}

	if r.PathValue("mode") == "remote" {
		return s.client.Decrypt(r.Context(), r.PathValue("key"), ciphertext, []byte(r.URL.Path))
	}

	local, err := s.client.Local(r.PathValue("key"))
	if err != nil {
		return nil, err
	}
	return local.Decrypt(r.Context(), ciphertext, nil, []byte(r.URL.Path))
}
