{{/*
What a new release gets without asking, and an existing one does not. The release's ConfigMap records it, because an upgrade
may come without the values of the installation.
*/}}

{{/* `isSecure` and `compacts`, as JSON. */}}
{{- define "mainstay.defaults" -}}
{{- /* Many templates ask, and each lookup is a request. */ -}}
{{- if not (hasKey .Values "decided") -}}
{{- $name := include "mainstay.name" . -}}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- $exists := or $record (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) (.Values.adopt).from -}}
{{- $doubt := "" -}}
{{- if $exists -}}
{{- else if not (include "mainstay.isLive" .) -}}
{{- $doubt = "the chart is only rendered" -}}
{{- else if (.Values.restore).from -}}
{{- $doubt = "the data comes from a backup" -}}
{{- else if .Values.existingCluster -}}
{{- $doubt = "existingCluster is set" -}}
{{- else -}}
{{- range until (int (max 7 .Values.replicas)) -}}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}{{ $doubt = "claims of an earlier release exist" }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $isSecure := .Values.secureDefaults -}}
{{- if not (kindIs "bool" $isSecure) -}}
{{- if $doubt -}}
{{- fail (printf "secureDefaults must be set, because %s. true gives TLS, a login and a policy for the peer port: choose it for a new cluster, and for one that had it. false gives only what your values say: choose it for any other cluster, such as one from a chart before 2.0" $doubt) -}}
{{- end -}}
{{- $isSecure = or (not $exists) (hasKey (dig "metadata" "annotations" dict $record) "mainstay/secure-defaults") -}}
{{- end -}}
{{- /* The clients of an earlier cluster may rely on old revisions. */ -}}
{{- $compacts := or (dig "data" "ETCD_AUTO_COMPACTION_RETENTION" "" $record) (and (not $exists) (or $isSecure (not $doubt))) -}}
{{- $_ := set .Values "decided" (dict "isSecure" $isSecure "compacts" (not (empty $compacts)) | toJson) -}}
{{- end -}}
{{- .Values.decided -}}
{{- end -}}

{{/* Not empty if the release has TLS, a login and a policy for the peer port without further values. */}}
{{- define "mainstay.isSecure" -}}
{{ if (include "mainstay.defaults" . | fromJson).isSecure }}true{{ end }}
{{- end -}}

{{/* Not empty if the chart makes an authority. */}}
{{- define "mainstay.generates" -}}
{{- $tls := .Values.tls -}}
{{- $hasOther := or ($tls.certManager).issuerRef $tls.secret $tls.clientSecret $tls.peerSecret -}}
{{ if or $tls.generate (and (include "mainstay.isSecure" .) (not $hasOther)) }}true{{ end }}
{{- end -}}

{{/* Not empty if the chart enables authentication. With tls.clientSecret it cannot, and a certificate is the login. */}}
{{- define "mainstay.hasAuth" -}}
{{ if or (.Values.auth).enabled (and (include "mainstay.isSecure" .) (include "mainstay.hasCertsDir" .)) }}true{{ end }}
{{- end -}}
