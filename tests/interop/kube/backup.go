package main

import (
	"context"
	"errors"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"sigs.k8s.io/controller-runtime/pkg/conversion"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

var backupKind = schema.GroupKind{Group: "example.com", Kind: "Backup"}

// backupV1 is the stored version, and the only one that the admission webhooks know.
type backupV1 struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitzero"`
	Spec              struct {
		Target string `json:"target"` // BUCKET/PATH
		Keep   int    `json:"keep,omitempty"`
	} `json:"spec"`
}

type backupV2 struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitzero"`
	Spec              specV2 `json:"spec"`
}

type specV2 struct {
	Bucket string `json:"bucket"`
	Path   string `json:"path"`
	Copies int    `json:"copies,omitempty"`
}

type backupV2List struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitzero"`
	Items           []backupV2 `json:"items"`
}

func (b *backupV1) DeepCopyObject() runtime.Object {
	return &backupV1{b.TypeMeta, *b.ObjectMeta.DeepCopy(), b.Spec}
}

func (b *backupV2) DeepCopyObject() runtime.Object {
	return &backupV2{b.TypeMeta, *b.ObjectMeta.DeepCopy(), b.Spec}
}

func (l *backupV2List) DeepCopyObject() runtime.Object {
	out := &backupV2List{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for _, item := range l.Items {
		out.Items = append(out.Items, *item.DeepCopyObject().(*backupV2))
	}
	return out
}

func addBackups(scheme *runtime.Scheme) {
	v1, v2 := backupKind.WithVersion("v1"), backupKind.WithVersion("v2")
	scheme.AddKnownTypeWithName(v1, &backupV1{})
	scheme.AddKnownTypeWithName(v2, &backupV2{})
	scheme.AddKnownTypeWithName(v2.GroupVersion().WithKind("BackupList"), &backupV2List{})
	metav1.AddToGroupVersion(scheme, v1.GroupVersion())
	metav1.AddToGroupVersion(scheme, v2.GroupVersion())
}

func (*backupV1) Hub() {}

func (b *backupV2) ConvertTo(hub conversion.Hub) error {
	if strings.Contains(b.Spec.Bucket, "/") {
		return errors.New("a bucket has no slash")
	}
	to := hub.(*backupV1)
	to.ObjectMeta = b.ObjectMeta
	to.Spec.Target, to.Spec.Keep = b.Spec.Bucket+"/"+b.Spec.Path, b.Spec.Copies
	return nil
}

func (b *backupV2) ConvertFrom(hub conversion.Hub) error {
	from := hub.(*backupV1)
	bucket, path, _ := strings.Cut(from.Spec.Target, "/")
	b.ObjectMeta, b.Spec = from.ObjectMeta, specV2{bucket, path, from.Spec.Keep}
	return nil
}

type backupRules struct{}

func (backupRules) Default(ctx context.Context, b *backupV1) error {
	if b.Spec.Keep == 0 {
		b.Spec.Keep = 7
	}
	sentAs := must(admission.RequestFromContext(ctx)).RequestKind.Version
	metav1.SetMetaDataAnnotation(&b.ObjectMeta, "example.com/sent-as", sentAs)
	return nil
}

func (backupRules) ValidateCreate(_ context.Context, b *backupV1) (admission.Warnings, error) {
	if b.Spec.Keep < 0 {
		fault := field.Invalid(field.NewPath("spec", "keep"), b.Spec.Keep, "must be positive")
		return nil, apierrors.NewInvalid(backupKind, b.Name, field.ErrorList{fault})
	}
	if b.Spec.Keep == 1 {
		return admission.Warnings{`"1" copy is few`}, nil
	}
	return nil, nil
}

func (backupRules) ValidateUpdate(_ context.Context, old, b *backupV1) (admission.Warnings, error) {
	if old.Spec.Target != b.Spec.Target {
		return nil, errors.New("the target stays " + old.Spec.Target)
	}
	return nil, nil
}

func (backupRules) ValidateDelete(_ context.Context, b *backupV1) (admission.Warnings, error) {
	if b.Labels["locked"] != "" {
		return nil, errors.New("it is locked")
	}
	return nil, nil
}
