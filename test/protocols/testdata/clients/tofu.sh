# shellcheck shell=bash
# OpenTofu keeps its state in a versioned bucket, and a second run is locked out while the first works.
s3api() { aws --endpoint-url "$AWS_ENDPOINT_URL" s3api "$@"; }
s3api create-bucket --bucket state
s3api put-bucket-versioning --bucket state --versioning-configuration Status=Enabled
cat >main.tf <<TF
terraform {
  backend "s3" {
    bucket                      = "state"
    key                         = "prod/terraform.tfstate"
    endpoints                   = { s3 = "$AWS_ENDPOINT_URL" }
    use_path_style              = true
    use_lockfile                = true
    encrypt                     = true
    skip_credentials_validation = true
    skip_requesting_account_id  = true
    skip_metadata_api_check     = true
  }
}
variable "release" {}
resource "terraform_data" "app" {
  triggers_replace = var.release
  provisioner "local-exec" { command = "touch working; timeout 120 sh -c 'until [ -e go-on ]; do sleep 0.1; done'" }
}
output "release" { value = var.release }
TF
tofu init -input=false
tofu apply -auto-approve -var release=1 &
first=$!
timeout 120 sh -c 'until [ -e working ]; do sleep 0.1; done'
if tofu apply -auto-approve -var release=2 >second 2>&1; then exit 1; fi
touch go-on
wait "$first"
grep 'Error acquiring the state lock' second
tofu apply -auto-approve -var release=2
[[ $(tofu output -raw release) == 2 ]]
(($(s3api list-object-versions --bucket state --query "length(Versions[?Key=='prod/terraform.tfstate'])") >= 2))
