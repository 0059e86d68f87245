// Drives the client of openapi-generator's `go`. `conftest.py` describes the protocol.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"reflect"
	"strings"

	generated "./generated"
)

type request struct {
	Service    string
	Operation  string
	Parameters map[string]json.RawMessage
}

func main() {
	configuration := generated.NewConfiguration()
	configuration.Servers = generated.ServerConfigurations{{URL: os.Args[1]}}
	client := generated.NewAPIClient(configuration)
	requests, replies := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for requests.More() {
		var next request
		if err := requests.Decode(&next); err != nil {
			log.Fatal(err)
		}
		if err := replies.Encode(reply(send(client, next))); err != nil {
			replies.Encode(reply(nil, err))
		}
	}
}

func reply(value any, err error) map[string]any {
	var problem *generated.GenericOpenAPIError
	switch {
	case err == nil:
		return map[string]any{"value": value}
	case errors.As(err, &problem) && problem.Model() != nil:
		return map[string]any{"problem": problem.Model()}
	default:
		return map[string]any{"failure": err.Error()}
	}
}

func send(client *generated.APIClient, next request) (any, error) {
	api := reflect.ValueOf(client).Elem().FieldByName(pascal(next.Service) + "API")
	operation := api.MethodByName(pascal(next.Service + "_" + next.Operation))
	builder := operation.Call([]reflect.Value{reflect.ValueOf(context.Background())})[0]
	for name, text := range next.Parameters {
		setter := setterOf(builder, name)
		value, err := typed(setter.Type().In(0), text)
		if err != nil {
			return nil, err
		}
		builder = setter.Call([]reflect.Value{value})[0]
	}
	results := builder.MethodByName("Execute").Call(nil)
	if err, failed := results[2].Interface().(error); failed {
		return nil, err
	}
	if file, isFile := results[0].Interface().(*os.File); isFile {
		content, err := io.ReadAll(file)
		return string(content), err
	}
	return results[0].Interface(), nil
}

// The setter of a JSON body is named after its model.
func setterOf(builder reflect.Value, name string) reflect.Value {
	for index := 0; index < builder.NumMethod(); index++ {
		if name == "body" && strings.HasSuffix(builder.Type().Method(index).Name, "Request") {
			return builder.Method(index)
		}
	}
	return builder.MethodByName(pascal(name))
}

func typed(wanted reflect.Type, text json.RawMessage) (reflect.Value, error) {
	if wanted == reflect.TypeOf(os.Stdin) {
		file, err := fileOf(text)
		return reflect.ValueOf(file), err
	}
	value := reflect.New(wanted)
	return value.Elem(), json.Unmarshal(text, value.Interface())
}

func fileOf(text json.RawMessage) (*os.File, error) {
	var content string
	if err := json.Unmarshal(text, &content); err != nil {
		return nil, err
	}
	if err := os.WriteFile("upload", []byte(content), 0o600); err != nil {
		return nil, err
	}
	return os.Open("upload")
}

func pascal(name string) (result string) {
	for _, word := range strings.Split(name, "_") {
		result += strings.ToUpper(word[:1]) + word[1:]
	}
	return result
}
