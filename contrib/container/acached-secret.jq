# Converts a Kubernetes Secret with storage credentials, or {}, to the lines of
# an option file.  $storage is the storage's entry in the chart's values, whose
# options take precedence.  Errors never contain a value of the Secret.

def trim: sub("\\A[\\s\ufeff]+"; "") | sub("\\s+\\z"; "");
def unquote: if test("\\A(\".*\"|'.*')\\z") then .[1:-1] else . end;
def fail($why): "the Secret \($storage.secret) \($why)\n" | halt_error(1);

def is_s3: $storage.uri | test("^(s3[an]?|rgw|minio|r2|oss|cosn?|obs)://"; "i");

# The mount option for a key, or null.
def option_name:
  (ascii_downcase | gsub("[^a-z0-9]"; "") | sub("^(aws|s3)"; "")) as $plain
  | (if is_s3 then {
      accesskeyid: "aws.accessKeyId", accesskey: "aws.accessKeyId",
      secretaccesskey: "aws.secretKey", secretkey: "aws.secretKey",
      sessiontoken: "aws.sessionToken",
      region: "s3.region", defaultregion: "s3.region",
      endpoint: "s3.endpoint", endpointurl: "s3.endpoint", endpointurls3: "s3.endpoint"
    } elif $storage.uri | test("^(abfs|wasb|az:)"; "i") then {
      azurestoragekey: "azure.key", azurestorageaccountkey: "azure.key",
      azurestorageaccount: "azure.account", azurestoragesastoken: "azure.sas",
      azureclientid: "azure.client-id", azureclientsecret: "azure.client-secret",
      azuretenantid: "azure.tenant"
    } else {} end)[$plain]
    // if test("^(aws|s3a?|fs|alluxio|azure|gs|hdfs|dfs|http)\\.")
         and (test("\\.(json|env|ini|txt|conf|crt|pem)$") | not)
       then . else null end;

# The KEY=VALUE lines of a file, as {SECTION: [{key, value}]}.
def sections:
  reduce (split("\n")[] | trim) as $line ({at: "default", all: {}};
    if $line | startswith("[") then
      .at = ($line | sub("^\\[\\s*(profile\\s+)?"; "") | sub("\\s*\\].*"; ""))
    else
      .all[.at] += [$line
        | capture("^(export\\s+)?(?<key>[\\w.-]+)\\s*=\\s*(?<value>.*)")
        | .value |= unquote]
    end)
  | .all | with_entries(select(any(.value[]; .key | option_name)));

def profile:
  $storage.options["aws.profile"] as $name
  | if length == 0 then []
    elif $name then .[$name] // fail("has no profile \($name)")
    elif length == 1 then .[]
    else .default // fail("has several profiles: set the option aws.profile to one of \(keys | join(", "))")
    end;

def options:
  .value |= trim
  | if ($storage.uri | test("^gc?s://")) and (.value | startswith("{")) then
      {key: "gs.credentials",
       value: (.value | (fromjson? // fail("has a key file that is not valid JSON")) | tojson)}
    elif .key | option_name then .key |= option_name
    else .value | sections | profile[] | .key |= option_name | select(.key)
    end;

(.data // {}) as $data
| [$data | to_entries[] | .value |= @base64d | options | select(.value != "")]
| from_entries
| if $storage.secret == "" then $storage.options
  elif length == 0 then
    fail("has no credentials in its keys (\($data | keys | join(", "))): give it the keys "
      + if is_s3 then "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        else "that are named like the storage's mount options" end)
  elif has("aws.accessKeyId") != has("aws.secretKey") then
    fail("needs both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, but has only one")
  else . + ($storage.options | del(.["aws.profile"]))
  end
| {uid: 0, gid: 0} + .
| to_entries[]
| if .value | tostring | test("[\r\n]") then fail("has a line break in the value for \(.key)")
  else "\(.key)=\"\(.value)\""
  end
