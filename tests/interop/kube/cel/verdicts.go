package main

import (
	"context"
	"encoding/json"
	"fmt"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	v1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation"
	rules "k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	admission "k8s.io/apiserver/pkg/admission/plugin/cel"
	"k8s.io/apiserver/pkg/admission/plugin/webhook/matchconditions"
	"k8s.io/apiserver/pkg/cel/environment"
	devices "k8s.io/dynamic-resource-allocation/cel"
)

// A question has one of these members.
type question struct {
	Definition *v1.CustomResourceDefinition
	Schema     *v1.JSONSchemaProps // of a resource; its first rule is estimated
	Selector   string
	Condition  string
}

type verdict struct {
	Causes [][2]string `json:"causes"` // the field and the message
	Cost   uint64      `json:"cost"`
}

var (
	base       = environment.MustBaseEnvSet(environment.DefaultCompatibilityVersion())
	conditions = admission.NewCompiler(base)
)

func refusal(reason any) verdict {
	return verdict{Causes: [][2]string{{"", fmt.Sprint(reason)}}}
}

func judgeDefinition(given *v1.CustomResourceDefinition) (v verdict) {
	var crd apiextensions.CustomResourceDefinition
	v1.SetObjectDefaults_CustomResourceDefinition(given)
	check(v1.Convert_v1_CustomResourceDefinition_To_apiextensions_CustomResourceDefinition(given, &crd, nil))
	for _, cause := range validation.ValidateCustomResourceDefinition(context.Background(), &crd) {
		v.Causes = append(v.Causes, [2]string{cause.Field, cause.ErrorBody()})
	}
	return v
}

func judgeRule(given *v1.JSONSchemaProps) verdict {
	var schema apiextensions.JSONSchemaProps
	check(v1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(given, &schema, nil))
	self, err := validation.RootCELContext(&schema).TypeInfo()
	check(err)
	results, err := rules.Compile(self.Schema, self.DeclType, 1, base, rules.NewExpressionsEnvLoader())
	check(err)
	if results[0].Error != nil {
		return refusal(results[0].Error)
	}
	return verdict{Cost: results[0].MaxCost}
}

func judge(input json.RawMessage) (v verdict) {
	defer func() {
		if reason := recover(); reason != nil { // kube-apiserver would fail the request
			v = refusal(fmt.Sprint("panic: ", reason))
		}
	}()
	var q question
	check(json.Unmarshal(input, &q))
	mode := environment.NewExpressions
	switch {
	case q.Definition != nil:
		return judgeDefinition(q.Definition)
	case q.Schema != nil:
		return judgeRule(q.Schema)
	case q.Selector != "":
		compiler := devices.GetCompiler(devices.Features{EnableConsumableCapacity: true})
		result := compiler.CompileCELExpression(q.Selector, devices.Options{EnvType: &mode})
		if result.Error != nil {
			return refusal(result.Error)
		}
		return verdict{Cost: result.MaxCost}
	}
	result := conditions.CompileCELExpression(&matchconditions.MatchCondition{Expression: q.Condition},
		admission.OptionalVariableDeclarations{HasAuthorizer: true}, mode)
	if result.Error != nil {
		return refusal(result.Error)
	}
	return v
}
