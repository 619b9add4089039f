{{/* These refusals come before any change, and have the steps. Without `lookup`, the API server or the pods refuse. */}}
{{- define "pintle.refuseDifferences" -}}
{{- $name := include "pintle.name" . -}}
{{- $kubectl := print "kubectl -n " .Release.Namespace -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $marker := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-founded") -}}
{{- $replace := printf `Run "%s delete statefulset %s --cascade=orphan", and repeat this upgrade. The pods keep running.` $kubectl $name -}}
{{- $keep := printf `Keep the store's clusterDomain, headlessServiceName, tls.peerSecret, persistence.claimName and persistence.dataDir.
If it has never served, or you will restore a backup, uninstall and delete all its data instead:
  %s delete pvc,configmap -l pintle/store=%s` $kubectl $name -}}
{{- $new := include "pintle.values" . | splitList " " | initial | toStrings -}}

{{- range dig "spec" "volumeClaimTemplates" list $set -}}
  {{- $layout := dig "metadata" "annotations" "pintle/layout" (include "pintle.layout" $) . | replace "$(ETCD_NAME)" "POD" -}}
  {{- $old := print $layout " claimName=" .metadata.name | splitList " " -}}
  {{- $difference := printf "the StatefulSet has %v, and these values give %v.\n" $old $new -}}
  {{- if and (not $marker.immutable) (not (deepEqual $old $new)) -}}
    {{- fail (printf `%sNo member has started yet. Run "%s delete statefulset %s", and repeat this upgrade.` $difference $kubectl $name) -}}
  {{- else if not (deepEqual (rest $old) (rest $new)) -}}
    {{- fail (print $difference "If these values correct a wrong installation, uninstall, and install with them.\n" $keep) -}}
  {{- else if ne (first $old) (first $new) -}}
    {{- fail (printf `%s1. To shrink, run "pintlectl member remove ID" for each member that goes, from the highest number down.
2. %s New members add themselves.
3. Delete the claims of removed members.` $difference $replace) -}}
  {{- end -}}
  {{- $size := .spec.resources.requests.storage -}}
  {{- $class := .spec.storageClassName | default "" -}}
  {{- if or (ne (include "pintle.bytes" $size) (include "pintle.bytes" $.Values.persistence.size)) (ne $class (include "pintle.storageClass" $)) -}}
    {{- fail (printf `the StatefulSet has persistence.size=%s and persistence.storageClass=%q. To change them:
1. %s
2. If only the size grows, and the class can expand volumes, run this for each claim:
  %s patch pvc CLAIM -p '{"spec":{"resources":{"requests":{"storage":"%s"}}}}'
Otherwise follow "Change the volumes" in the chart's guide.` $size $class $replace $kubectl $.Values.persistence.size) -}}
  {{- end -}}
{{- end -}}

{{- $recorded := dig "metadata" "annotations" "pintle/values" "" $marker -}}
{{- if and (not $set) $recorded (eq (dig "metadata" "annotations" "pintle/matches" "" $marker) "true") -}}
  {{- $old := splitList " " $recorded | initial -}}
  {{- $moved := not (deepEqual (rest $old) (rest $new)) -}}
  {{- if or $moved (and .Release.IsInstall (ne (first $old) (first $new))) -}}
    {{- $resize := printf `Install with %s, and then follow "Change the size" in the chart's guide.` (first $old) -}}
    {{- fail (printf `the store has %v, and these values give %v.
%s
If you have already changed the store to match, run this and try again:
  %s annotate configmap %s-founded pintle/matches-` $old $new (ternary $keep $resize $moved) $kubectl $name) -}}
  {{- end -}}
{{- end -}}

{{- /* A parent chart may have several stores, which differ in pintle/chart. */ -}}
{{- if and (not $set) .Release.IsUpgrade -}}
  {{- $chart := dir .Template.BasePath -}}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
    {{- $ours := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name -}}
    {{- if and $ours (or $.Chart.IsRoot (eq (dig "metadata" "annotations" "pintle/chart" "" .) $chart)) -}}
      {{- fail (printf "the name %s would replace the store with another. Set fullnameOverride=%s, or restore a backup into a new release." $name .metadata.name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The bucket's URL, if these variables have neither recipients nor the choice of plain backups. */}}
{{- define "pintle.unprotectedBucket" -}}
{{- if not (or .ETCD_SNAPSHOT_RECIPIENTS (has (toString .ETCD_SNAPSHOT_UNENCRYPTED | lower) (list "true" "t" "1"))) -}}
{{- .ETCD_SNAPSHOT_URL | default "" -}}
{{- end -}}
{{- end }}

{{/* Refuses a bucket that these values would leave unprotected, unless the StatefulSet has it so already. Without `lookup`, or for a
store whose StatefulSet was deleted, the earlier values are unknown. Then the members decide: they only continue plain backups. */}}
{{- define "pintle.refusePlainBucket" -}}
{{- with $url := include "pintle.unprotectedBucket" (mergeOverwrite (include "pintle.env" . | fromYaml) .Values.env) -}}
  {{- $name := include "pintle.name" $ -}}
  {{- $set := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name -}}
  {{- $before := dict -}}
  {{- range dig "spec" "template" "spec" "containers" list $set -}}
    {{- range .env }}{{ $_ := set $before .name .value }}{{ end -}}
  {{- end -}}
  {{- /* Even an empty list has fields, so only a `lookup` without an API server gives nothing. */ -}}
  {{- $marker := lookup "v1" "ConfigMap" $.Release.Namespace (print $name "-founded") -}}
  {{- $known := or $set (and (not $marker.immutable) (lookup "apps/v1" "StatefulSet" $.Release.Namespace "")) -}}
  {{- if and $known (ne $url (include "pintle.unprotectedBucket" $before)) -}}
    {{- fail "backups hold every value. Run `age-keygen -o FILE`, and put its public key into backup.recipients. To upload them in the clear, set backup.unencrypted=true." -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The API server rewrites a quantity, such as 1.5Gi to 1536Mi. */}}
{{- define "pintle.bytes" -}}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 -}}
{{- mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[a-zA-Z]*$" .)) | ceil -}}
{{- end }}
