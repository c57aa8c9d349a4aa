/**
 * 31 DeleteAcls, versions 0-3, flexible from 2.
 *
 *   request  => [filters]
 *     filters => as the request of DescribeAcls (29)
 *   response => throttle_time_ms [filter_results]                                in the order of the request
 *     filter_results => error_code error_message [matching_acls]
 *       matching_acls => error_code error_message resource_type resource_name pattern_type(1+) principal host
 *                        operation permission_type
 */
import { api, array, int16, int32, int8, string } from "../schema.ts"
import { DescribeAcls } from "./29-describe-acls.ts"

export const DeleteAcls = api({
  key: 31,
  name: "DeleteAcls",
  versions: "0-3",
  flexible: "2+",
  request: { filters: array(DescribeAcls.request.fields) },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    filterResults: array({
      errorCode: int16(),
      errorMessage: string({ nullable: true }),
      matchingAcls: array({
        errorCode: int16(),
        errorMessage: string({ nullable: true }),
        resourceType: int8(),
        resourceName: string(),
        patternType: int8("1+", { default: 3 }),
        principal: string(),
        host: string(),
        operation: int8(),
        permissionType: int8()
      })
    })
  }
})
