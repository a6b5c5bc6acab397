{{/*
The schemas that several CRDs or fields share. Tests and generators read the CRDs without Helm, so this folder
uses no other action than `include "runtime-enforcer.schema.NAME" . | nindent N`.
*/}}

{{- define "runtime-enforcer.schema.path" -}}
type: string
description: >-
  An absolute path of 2 to 4,095 bytes from the container's root, with symbolic links
  resolved. Write bytes that are not printable UTF-8 as \xHH and a backslash as \\; do not
  escape other printable ASCII. The path must not contain "//" or a "." or ".." component.
  The schema counts characters; the agent also rejects paths over 4,095 bytes.
maxLength: 16380
# Patterns are used because a CEL rule would exceed the API server's cost limit.
pattern: '^(/([^./]|\.[^./]|\.\.[^/])[^/]*)+$'
allOf:
  - pattern: '^([^\\\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{Zl}\p{Zp}\p{Zs}]| |\\\\|\\x(0[1-9a-fA-F]|1[0-9a-fA-F]|7[fF]|[89a-fA-F][0-9a-fA-F]))*$'
# An escaped byte takes four characters.
anyOf:
  - maxLength: 4095
  - pattern: '\\'
x-kubernetes-validations:
  - rule: self.startsWith('/')
    message: must start with "/"; write the full path from the root of the container, such as /usr/bin/ls
  - rule: "!self.endsWith('/')"
    message: must not end with "/"; name one executable, because directories are not matched
  - rule: "!self.startsWith('/memfd:')"
    message: must not start with "/memfd:"; remove it, because a file that exists only in memory can never be allowed
  - rule: "!self.endsWith(' (deleted)')"
    message: must not end with " (deleted)"; remove it, because a deleted file can never be allowed
{{- end }}

{{- define "runtime-enforcer.schema.executables" -}}
type: object
properties:
  allowed:
    type: array
    description: The executables that may be started, besides those that other fields allow, such as imageFiles.
    maxItems: 1000
    x-kubernetes-list-type: set
    items: {{- include "runtime-enforcer.schema.path" . | nindent 6 }}
  allowedPatterns:
    type: array
    description: Patterns for further executables that may be started.
    maxItems: 1000
    x-kubernetes-list-type: set
    items:
      type: string
      description: >-
        A path of at most 505 bytes with one or two wildcards. "*" matches any characters within
        one component, and a final "/**" matches everything below a directory. The controller's
        webhook checks the limits.
      maxLength: 2020
  denied:
    type: array
    description: >-
      Paths and patterns of at most 240 bytes that never run as a program or interpreter, whatever else allows
      them. Symbolic links are resolved first, so an entry cannot pick an applet of busybox.
    maxItems: 1000
    x-kubernetes-list-type: set
    items:
      type: string
      maxLength: 960
  allowedInScripts:
    type: array
    description: >-
      Paths and patterns of at most 240 bytes that start only as the container's first program, from another
      program of this list, or with a command of allowedCommands. This overrides allowed, allowedPatterns and
      imageFiles.
    maxItems: 1000
    x-kubernetes-list-type: set
    items:
      type: string
      maxLength: 960
  allowedCommands:
    type: array
    description: >-
      Commands that may start a program of allowedInScripts, a shell although shells is Deny, or any allowed program
      although unlistedCommands is Deny. A command does not allow a path.
    maxItems: 100
    x-kubernetes-list-type: atomic
    items:
      type: object
      required:
        - command
      properties:
        command:
          type: array
          description: >-
            The program and its arguments as in the pod's spec, compared byte for byte. At most 1,018 bytes, with
            one more for each argument; 506 before Linux 5.11.
          minItems: 1
          maxItems: 32
          x-kubernetes-list-type: atomic
          items:
            type: string
            maxLength: 1018
        startedBy:
          type: string
          description: >-
            Runtime stands for probes, hooks and kubectl exec. Anyone adds the programs of the container. Missing
            means Runtime.
          enum:
            - Runtime
            - Anyone
        moreArguments:
          type: boolean
          description: Whether further arguments may follow. Such a command has at most 4 arguments.
  allowedShellCommands:
    type: array
    description: >-
      Commands that the application may give to a POSIX shell with -c, although shells is Deny or the shell is in
      allowedInScripts. "{}" stands for a value that is no shell syntax, no further argument and no option. "{}{}" stands
      for such a value with quotes or escapes. A shell command has at most 1,000 bytes. The controller's webhook checks where a placeholder stands.
    maxItems: 100
    x-kubernetes-list-type: set
    items:
      type: string
      minLength: 1
      maxLength: 1000
  shells:
    type: string
    description: >-
      Deny lets shells, wrappers such as env, and the dynamic loader start only as the first program, from a probe, a
      hook or kubectl exec, or from a shell or wrapper. They are known by their file names. Missing means Allow.
    enum:
      - Allow
      - Deny
  shellCallers:
    type: array
    description: Paths and patterns of at most 240 bytes of programs that may start shells although shells is Deny.
    maxItems: 1000
    x-kubernetes-list-type: set
    items:
      type: string
      maxLength: 960
  unlistedCommands:
    type: string
    description: >-
      Deny lets probes, hooks and kubectl exec start only the commands of allowedCommands. Missing means Allow.
    enum:
      - Allow
      - Deny
  violationArguments:
    type: string
    description: >-
      Record adds the arguments of an exec to its violation. They can hold secrets. Missing means Omit.
    enum:
      - Omit
      - Record
  readOnlyVolumes:
    type: string
    description: >-
      Allow treats files on a volume that the container cannot write like unchanged files of the image. Missing
      means Deny.
    enum:
      - Allow
      - Deny
  initFiles:
    type: string
    description: >-
      Allow treats a file that an init container left on an emptyDir on disk like an unchanged file of the image,
      until another container changes it. Missing means Deny.
    enum:
      - Allow
      - Deny
  drift:
    type: string
    description: >-
      Deny forbids files that were changed or created in the container, even if they are
      listed. Missing means Allow.
    enum:
      - Allow
      - Deny
  allowedDrift:
    type: array
    description: >-
      Paths and patterns of at most 240 bytes that drift does not forbid. Another list must allow them.
    maxItems: 1000
    x-kubernetes-list-type: set
    items:
      type: string
      maxLength: 960
  imageFiles:
    type: string
    description: >-
      All permits every unchanged file of the image without listing it. Missing means Listed.
    enum:
      - Listed
      - All
  libraries:
    type: string
    description: >-
      Deny forbids mapping a file as executable unless it is from the image, is a listed file
      on a volume, or matches allowedLibraries. Missing means the value of drift.
    enum:
      - Allow
      - Deny
  allowedLibraries:
    type: array
    description: Paths and patterns of at most 240 bytes that may be mapped although libraries is Deny.
    maxItems: 1000
    x-kubernetes-list-type: set
    items:
      type: string
      maxLength: 960
  memoryFiles:
    type: string
    description: >-
      Deny forbids mapping a memfd file as executable. Missing means the value of libraries, except that a shared
      mapping, as a compiler at run time makes it, is allowed.
    enum:
      - Allow
      - Deny
  foreignRoot:
    type: string
    description: >-
      Allow permits every file of the host, started through /proc/1/root or in the host's mount
      namespace. Missing means Deny.
    enum:
      - Allow
      - Deny
  otherMountNamespaces:
    type: string
    description: >-
      How to treat an exec outside the container's mount namespace, where any file can appear
      under any path. deny treats it as a violation regardless of its path; unchecked skips the
      check.
    enum:
      - deny
      - unchecked
    default: deny
{{- end }}

{{- define "runtime-enforcer.schema.containerRules" -}}
mode:
  type: string
  description: Overrides the mode of the policy for this container.
  enum:
    - monitor
    - protect
executables: {{- include "runtime-enforcer.schema.executables" . | nindent 2 }}
{{- end }}

{{- define "runtime-enforcer.schema.rulesByContainer" -}}
type: object
description: >-
  Allow-lists by container name. Applies to init, sidecar, regular and ephemeral containers.
maxProperties: 64
x-kubernetes-validations:
  - rule: self.all(name, name.size() <= 63 && name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'))
    message: >-
      every key must be the name of a container: at most 63 lower-case letters, digits and "-", starting and ending
      with a letter or digit
additionalProperties:
  type: object
  properties: {{- include "runtime-enforcer.schema.containerRules" . | nindent 4 }}
    extendsDefault:
      type: boolean
      description: >-
        Whether the entry adds to defaultRules instead of replacing them. Lists are joined, within the same limits;
        its mode and other settings override, except otherMountNamespaces: deny.
{{- end }}

{{- /* The API server would drop a null, and the exception would cover more. An admission policy refuses it. */}}
{{- define "runtime-enforcer.schema.exceptionFields" -}}
workload:
  type: object
  nullable: true
  description: Limits the exception to the pods of this workload, as the command workloads lists it.
  required:
    - kind
    - name
  properties:
    kind:
      type: string
      description: The kind of the workload, without its group, such as Deployment, Rollout or Pod.
      maxLength: 63
      pattern: '^[A-Z][A-Za-z0-9]{0,62}$'
    name:
      type: string
      description: The name of the workload. With the kind Pod, KIND/NAME stands for the pods of that workload.
      maxLength: 253
image:
  type: string
  nullable: true
  description: Limits the exception to the containers whose pod spec names an image of this repository, written without tag or digest.
  maxLength: 255
  pattern: '^([-A-Za-z0-9._:]+/)*[-a-z0-9._]+$'
container:
  type: string
  nullable: true
  description: Limits the exception to the containers with this name.
  maxLength: 63
  pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'
until:
  type: string
  nullable: true
  format: date-time
  description: From this time on, the exception has no effect. Missing means that it does not end.
reason:
  type: string
  description: Why the exception exists. It has no effect.
  maxLength: 1024
mode:
  type: string
  description: Overrides the mode of the policy.
  enum:
    - monitor
    - protect
executables: {{- include "runtime-enforcer.schema.executables" . | nindent 2 }}
{{- end }}

{{- define "runtime-enforcer.schema.clusterExceptions" -}}
type: array
description: >-
  Additions to the rules of the containers that fit all fields of an entry. Lists are joined, and other settings replaced.
maxItems: 1000
x-kubernetes-list-type: atomic
items:
  type: object
  x-kubernetes-validations:
    - rule: has(self.__namespace__) || has(self.workload) || has(self.image)
      message: must name a namespace, a workload or an image
  properties: {{- include "runtime-enforcer.schema.exceptionFields" . | nindent 4 }}
    namespace:
      type: string
      nullable: true
      description: The namespace to which the exception applies. Missing means all, and needs a workload or an image.
      maxLength: 63
      pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'
{{- end }}

{{- define "runtime-enforcer.schema.initFile" -}}
type: string
description: >-
  For a file on an emptyDir that init containers fill. Left means that an init container left it, so initFiles can
  allow it. Changed means that another container could write the volume at its last change. Unknown means that the
  node cannot decide.
enum:
  - Left
  - Changed
  - Unknown
{{- end }}

{{- define "runtime-enforcer.schema.fileState" -}}
type: string
description: >-
  How the file relates to the image. Modified includes chmod and chown, unless the overlay
  uses metacopy.
enum:
  - Image
  - Volume
  - Created
  - Modified
  - Metadata
{{- end }}

{{- define "runtime-enforcer.schema.violation" -}}
type: object
required:
  - id
  - lastObservedTimestamp
  - podName
  - containerName
  - executablePath
  - nodeName
  - action
properties:
  id:
    type: integer
    format: int64
    description: The ID of the violation, unique within the policy.
    minimum: 0
  lastObservedTimestamp:
    type: string
    format: date-time
  firstObservedTimestamp:
    type: string
    format: date-time
  occurrences:
    type: integer
    description: How often the violation occurred.
    format: int64
    minimum: 0
    default: 1
  podName:
    type: string
    maxLength: 253
  containerName:
    type: string
    maxLength: 253
  executablePath:
    type: string
    description: >-
      The path in display form. It can be "/memfd:NAME" or "PATH (deleted)", which cannot be
      allowed.
    maxLength: 16396
  nodeName:
    type: string
    maxLength: 253
  action:
    type: string
    description: monitor means that the executable ran, protect that it was denied.
    enum:
      - monitor
      - protect
  reason:
    type: string
    description: The reason why the exec is a violation.
    enum:
      - Unlisted
      - UnlistedContainer
      - Unresolved
      - TooLong
      - Unlinked
      - Memfd
      - ForeignMount
      - OtherMountNamespace
      - NoScratch
      - NoPolicy
      - Changed
      - Denied
      - Caller
      - Command
  caller:
    type: string
    description: >-
      The path of the program that made the call. FirstProgram and Runtime stand for the container runtime, when it
      starts the container and when it runs a probe, a hook or kubectl exec. A longer path is cut and ends with "…".
    maxLength: 512
  callerChanged:
    type: boolean
    description: The file of the caller was changed in the container, so allowedInScripts did not count for it.
  arguments:
    type: array
    description: >-
      The program's name and arguments, escaped like a path, if violationArguments is
      Record. The workload controls these values.
    maxItems: 32
    x-kubernetes-list-type: atomic
    items:
      type: string
      maxLength: 4096
  argumentsTruncated:
    type: boolean
    description: The exec had more arguments, or the last one was longer.
  readOnlyVolume:
    type: boolean
    description: >-
      The file is on a volume that the container cannot write, which readOnlyVolumes can allow.
  initFile: {{- include "runtime-enforcer.schema.initFile" . | nindent 4 }}
  sharedMapping:
    type: boolean
    description: A memfd file is mapped with MAP_SHARED, which only a written memoryFiles forbids.
  fileState: {{- include "runtime-enforcer.schema.fileState" . | nindent 4 }}
  loadedAs:
    type: string
    description: >-
      How the file was executed.
    enum:
      - Program
      - Interpreter
      - Library
      - Script
  foreignRoot:
    type: boolean
    description: The executable is a file of the host.
  origin:
    type: string
    description: >-
      The origin of the latest occurrence: entrypoint for the container's process tree, or exec for
      kubectl exec, a probe or a lifecycle hook. No agent reports a violation with the origin probe.
    enum:
      - entrypoint
      - exec
      - probe
      - snapshot
      - unknown
  workloadName:
    type: string
    maxLength: 253
  workloadKind:
    type: string
    maxLength: 63
  pid:
    type: integer
    format: int64
    description: The process ID of the latest occurrence, in the node's PID namespace.
    minimum: 0
    maximum: 4194304
  uid:
    type: integer
    description: The user ID of the latest occurrence.
    format: int64
    minimum: 0
    maximum: 4294967295
  parentName:
    type: string
    description: The command name of the parent process. The workload controls this value.
    maxLength: 64
  matchedUsers:
    type: array
    description: >-
      Kubernetes users whose kubectl exec or kubectl debug fits an occurrence by pod, container and time, most recent
      first. This is a match, not proof.
    maxItems: 3
    x-kubernetes-list-type: atomic
    items:
      type: string
      maxLength: 253
  containerId:
    type: string
    maxLength: 253
  image:
    type: string
    maxLength: 1024
{{- end }}

{{- define "runtime-enforcer.schema.conditions" -}}
type: array
maxItems: 16
x-kubernetes-list-type: map
x-kubernetes-list-map-keys:
  - type
items:
  type: object
  required:
    - type
    - status
    - reason
    - message
    - lastTransitionTime
  properties:
    type:
      type: string
      maxLength: 316
      pattern: '^[A-Za-z]([A-Za-z0-9_.-]*[A-Za-z0-9])?$'
    status:
      type: string
      enum:
        - 'True'
        - 'False'
        - Unknown
    reason:
      type: string
      maxLength: 256
      pattern: '^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$'
    message:
      type: string
      maxLength: 1024
    lastTransitionTime:
      type: string
      format: date-time
    observedGeneration:
      type: integer
      format: int64
      minimum: 0
{{- end }}

{{- define "runtime-enforcer.schema.mergedFrom" -}}
type: array
description: >-
  For each agent, the cursor of the last entry that this status includes. Internal to the controller.
maxItems: 5000
x-kubernetes-list-type: atomic
items:
  type: object
  required:
    - nodeName
    - incarnation
    - sequence
  properties:
    nodeName:
      type: string
      maxLength: 253
    incarnation:
      type: string
      maxLength: 128
    sequence:
      type: integer
      format: int64
      minimum: 0
{{- end }}
