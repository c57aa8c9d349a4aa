#!/bin/sh
# Prepares an AWS account for the starter, and pushes the images to each of its regions. You can run it again.
#
#     push-images.sh [TAG]
set -eu
cd "$(dirname "$0")"

tag=${1:-1}
if [ $# -gt 1 ] || [ "$tag" = latest ] || ! printf '%s\n' "$tag" | grep -Eqx '[A-Za-z0-9_][A-Za-z0-9_.-]{0,122}'; then
  echo "usage: $0 [TAG], where TAG is an image tag other than latest. The default is 1." >&2
  exit 2
fi
if ! { docker buildx version && docker info; } > /dev/null; then
  echo "This script needs a running Docker engine, and its buildx plugin." >&2
  exit 1
fi

commit=$(git describe --always --dirty --abbrev=12 --exclude='*') || commit=
home_region=us-east-1
regions=$(sed -n 's/^ *\([a-z0-9-]*\) *= { number = .*/\1/p' main.tf)
account=$(aws sts get-caller-identity --query Account --output text)

# Agents reach the other regions' buckets over IPv6. The setting applies to all of the account's tasks, so the script does not change it.
for region in $regions; do
  ipv6=$(aws ecs list-account-settings --region "$region" --name dualStackIPv6 --effective-settings --query 'settings[0].value' --output text)
  if [ "$ipv6" = disabled ]; then
    echo "ECS gives tasks no IPv6 address in $region, so agents could not reach the other regions' buckets. To change that, run:" >&2
    echo "aws ecs put-account-setting-default --region $region --name dualStackIPv6 --value enabled" >&2
    exit 1
  fi
done

# AWS creates these roles on their first use, but that use often fails because the role is not ready yet.
for service in ecs autoscaling elasticloadbalancing; do
  role=$(aws iam list-roles --path-prefix "/aws-service-role/$service.amazonaws.com/" --query 'Roles[].RoleName' --output text)
  [ -n "$role" ] || aws iam create-service-linked-role --aws-service-name "$service.amazonaws.com" > /dev/null
done

# push REGION TAG DOCKERFILE CONTEXT
push() {
  if aws ecr describe-images --region "$1" --repository-name meridian --image-ids "imageTag=$2" > /dev/null 2>&1; then
    echo "$1 already has meridian:$2. To push a new build, pass another tag."
    return
  fi
  # Some Docker versions fail to push an attestation to an immutable tag.
  docker buildx build --file "$3" --platform linux/amd64 --provenance=false --build-arg "COMMIT=$commit" \
    --tag "$account.dkr.ecr.$1.amazonaws.com/meridian:$2" --push "$4"
}

for region in $regions; do
  aws ecr describe-repositories --region "$region" --repository-names meridian > /dev/null 2>&1 ||
    aws ecr create-repository --region "$region" --repository-name meridian --image-tag-mutability IMMUTABLE > /dev/null
  aws ecr get-login-password --region "$region" | docker login --username AWS --password-stdin "$account.dkr.ecr.$region.amazonaws.com"
  push "$region" "$tag" ../../image/Dockerfile ../../..
done
push "$home_region" "$tag-kcat" kcat/Dockerfile kcat
